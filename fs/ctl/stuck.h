/* SPDX-License-Identifier: MIT */
/* Lists the stuck keys of a queue: those that are blocked behind a parked key.
 *
 * A search copies the ids of the blocked keys, then filters and heap-sorts them in
 * slices. Each key in the result was stuck at some moment during the search. */
#ifndef FS_CTL_STUCK_H
#define FS_CTL_STUCK_H

#include "gossip/base/heap.h"
#include "ring/queues.h"

/* All zeros means that no search is running. */
struct stuck_search {
	uint64_t *ids; /* blocked keys; overwritten with the stuck ones */
	size_t n_blocked, n_examined, n_found;
	struct heap heap;
};

static inline bool stuck_is_searching(const struct stuck_search *s)
{
	return s->ids != NULL;
}

void stuck_begin(struct stuck_search *s, const struct ring *r, uint32_t queue);

/* Run one slice of the search. Returns NULL until it is complete, and then *n ids in
 * ascending order, which the caller frees. */
uint64_t *stuck_continue(struct stuck_search *s, const struct ring *r,
			 size_t *n);

void stuck_finish(struct stuck_search *s);

#endif
