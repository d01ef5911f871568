/* SPDX-License-Identifier: MIT */
/* Lists the stuck keys of a queue, a slice at a time:
 *
 *   copy the blocked keys -> put those that are stuck into a heap -> empty that
 *
 * Each key of the list was stuck at some moment since it was begun. */
#ifndef FS_CTL_STUCK_H
#define FS_CTL_STUCK_H

#include "gossip/base/heap.h"
#include "ring/queues.h"

/* All zeros: no list is being made. */
struct stuck_search {
	uint64_t *ids; /* first the blocked keys, then the result */
	size_t n_blocked, n_examined, n_found;
	struct heap heap;
};

static inline bool stuck_is_searching(const struct stuck_search *s)
{
	return s->ids != NULL;
}

void stuck_begin(struct stuck_search *s, const struct ring *r, uint32_t queue);

/* Do one slice. If that was the last, return the *n ids in ascending order, which
 * free() releases; else NULL. */
uint64_t *stuck_continue(struct stuck_search *s, const struct ring *r,
			 size_t *n);

void stuck_finish(struct stuck_search *s);

#endif
