/* SPDX-License-Identifier: MIT */
/* The keys of the top level's recover/, oldest first, for taker.c.
 *
 * The ring does not order these keys, so this is a heap of their ids, which only grow.
 * It is built when the first key is wanted, and then follows the changes. Scripts take
 * keys beside it, so an entry may be stale, and is checked when its turn comes.
 * Thread: the loop. */
#ifndef FS_KEYS_OFFERS_H
#define FS_KEYS_OFFERS_H

#include "gossip/base/heap.h"
#include "ring/queues.h"

/* All zeros is the initial state. */
struct offers {
	bool is_built;
	struct heap ready;
	struct heap deferred; /* until offers_restore() */
};

static inline bool offers_are_exhausted(const struct offers *o)
{
	return o->is_built && o->ready.n == 0;
}

void offers_finish(struct offers *o);
void offers_on_change(struct offers *o, const struct ring *r,
		      const struct ring_change *change);

/* Remove and return the oldest key that a worker may take, or NULL. The key is borrowed
 * until the next turn of the loop. */
const struct ring_key *offers_pop(struct offers *o, const struct ring *r);

/* Set aside a key that could not be taken, if it is still offered here. The ring may
 * report no further change of it. */
void offers_defer(struct offers *o, const struct ring *r, uint64_t id);
/* Put all deferred keys back in their places. */
void offers_restore(struct offers *o);

#endif
