/* SPDX-License-Identifier: MIT */
/* The keys of the top level's recover/ in their order, for taker.c.
 *
 * The ring does not order these keys, so this is a heap of their ids, which only grow.
 * It is built when the first key is wanted, and then follows the changes. Scripts take
 * keys beside it, so an entry may be stale, and is checked when its turn comes.
 *
 * A key that has come back after an attempt must not starve younger keys. When its id is
 * the least, it moves to a second heap, which is ordered by the time of its return. The
 * two heaps are merged so that it follows the keys that were waiting at that time.
 *
 * A key with a risky item (fs/text/item_risk.h) is only for workers that trust its
 * submitter. When its turn comes, it moves to a heap of that submitter, so that other
 * workers skip it only once.
 * Thread: the loop. */
#ifndef FS_KEYS_OFFERS_H
#define FS_KEYS_OFFERS_H

#include "gossip/base/heap.h"
#include "ring/queues.h"

/* Whose risky items a worker runs. All zeros means everybody's. */
struct offers_trust {
	bool is_limited; /* to those of root and of uid */
	uint32_t uid;
};

/* All zeros is the initial state. */
struct offers {
	bool is_built;
	struct heap ready;
	struct heap requeued;		/* keys that have come back */
	struct heap deferred;		/* until offers_restore() */
	struct kept_place *kept_places; /* see offers_keep_place() */
	struct risky_offers
		*risky;		/* a list, with one heap for each submitter */
	uint64_t risky_version; /* grows whenever a key is added to those */
};

static inline bool offers_are_exhausted(const struct offers *o)
{
	return o->is_built && o->ready.n == 0 && o->requeued.n == 0 &&
	       o->risky == NULL;
}

bool offers_is_trusted(const struct ring_key *key, struct offers_trust trust);

/* Return whether recover/ lists a key that such a worker may take. */
bool offers_exist(const struct ring *r, struct offers_trust trust);

void offers_finish(struct offers *o);
void offers_on_change(struct offers *o, const struct ring *r,
		      const struct ring_change *change);

/* Call this before returning a key on which no work has begun. The ring reports it as
 * given back, but it keeps its age while it stays on this node. */
void offers_keep_place(struct offers *o, const struct ring_key *key);

/* Remove and return the next key that a worker may take, or NULL. The key is borrowed
 * until the next turn of the loop. */
const struct ring_key *offers_pop(struct offers *o, const struct ring *r,
				  struct offers_trust trust);

/* Get up to max keys that offers_pop() has skipped for such a worker, and return their
 * number. They are borrowed in the same way. */
size_t offers_list_skipped(const struct offers *o, const struct ring *r,
			   struct offers_trust trust,
			   const struct ring_key **keys, size_t max);

/* Set aside a key that could not be taken, if it is still offered here. The ring may
 * report no further change of it. */
void offers_defer(struct offers *o, const struct ring *r, uint64_t id);
/* Put all deferred keys back in their places. */
void offers_restore(struct offers *o);

#endif
