/* SPDX-License-Identifier: MIT */
/* Orders the keys of the top level's recover/, for taker.c.
 *
 * The ring does not order these keys. Ids increase with time, so a min-heap of ids
 * gives the oldest key. The heap is built on first use, and updated on each change.
 * Scripts can take keys directly, so an entry may be stale, and is checked when it is
 * popped.
 *
 * A key that is requeued after an attempt must not starve younger keys. When it
 * reaches the top of the heap, it moves to a second heap, ordered by requeue
 * time. The heaps are merged so that the requeued key follows the keys that were
 * waiting at that time.
 *
 * A key with a risky item (fs/text/item_risk.h) is only for workers that trust its
 * submitter. When a worker skips it, it moves to a heap for that submitter, so that
 * it is skipped only once.
 *
 * Thread: the loop. */
#ifndef FS_KEYS_OFFERS_H
#define FS_KEYS_OFFERS_H

#include "gossip/base/heap.h"
#include "ring/queues.h"

/* The submitters whose risky items a worker accepts. All zeros means everybody. */
struct offers_trust {
	bool is_limited; /* trust only root and uid */
	uint32_t uid;
};

/* All zeros is the initial state. */
struct offers {
	bool is_built;
	struct heap ready;
	struct heap requeued; /* keys offered again after an attempt */
	struct heap deferred; /* until offers_restore() */
	struct kept_place *kept_places; /* see offers_keep_place() */
	struct risky_offers *risky;	/* one heap per submitter */
	uint64_t risky_version; /* incremented for each key added to risky */
};

static inline bool offers_are_exhausted(const struct offers *o)
{
	return o->is_built && o->ready.n == 0 && o->requeued.n == 0 &&
	       o->risky == NULL;
}

/* Return whether a worker with this trust may take key: either it trusts the
 * submitter, or the key's item is harmless (fs/text/item_risk.h). */
bool offers_is_trusted(const struct ring_key *key, struct offers_trust trust);

/* Return whether recover/ lists a key that a worker with this trust may take. */
bool offers_exist(const struct ring *r, struct offers_trust trust);

void offers_finish(struct offers *o);
void offers_on_change(struct offers *o, const struct ring *r,
		      const struct ring_change *change);

/* Let key keep its position in the order, although it is about to be given back.
 * Call this for a key on which no work has begun. It applies only while the key
 * stays on this node. */
void offers_keep_place(struct offers *o, const struct ring_key *key);

/* Remove and return the next key that a worker may take, or NULL. The key is borrowed
 * until the next turn of the loop. */
const struct ring_key *offers_pop(struct offers *o, const struct ring *r,
				  struct offers_trust trust);

/* Fill keys with up to max keys that offers_pop() has skipped as risky, and that a
 * worker with this trust may not take. Returns their number. The pointers are valid
 * until the next loop iteration. */
size_t offers_list_skipped(const struct offers *o, const struct ring *r,
			   struct offers_trust trust,
			   const struct ring_key **keys, size_t max);

/* Set aside a popped key that could not be taken, if it is still offered to this
 * node. offers_restore() puts it back. Dropping it could lose it, because the
 * ring may report no further change for it. */
void offers_defer(struct offers *o, const struct ring *r, uint64_t id);
/* Put all deferred keys back in their places. */
void offers_restore(struct offers *o);

#endif
