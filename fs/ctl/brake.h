/* SPDX-License-Identifier: MIT */
/* Implements `want halt=N`. Tracks the keys that have failed in a worker's
 * session and not succeeded since. While there are at least N, the session
 * takes no other keys. Otherwise the whole batch would start before any key had
 * used up its attempts, because a failed key goes to the back of the queue.
 * Thread: the loop. */
#ifndef FS_CTL_BRAKE_H
#define FS_CTL_BRAKE_H

#include "gossip/base/buf.h"
#include "ring/ring.h"

#define BRAKE_MAX 4096 /* a higher N has no effect */

struct failing {
	uint64_t id;
	bool is_being_taken; /* the session is taking it again */
};

/* Initialize with {0}. */
struct brake {
	uint64_t limit; /* N; 0: none */
	struct failing *keys;
	size_t n, cap;
	/* When the number of parked keys reached N, or 0 while there are fewer. */
	uint64_t parked_ms;
};

void brake_finish(struct brake *b);

/* Find the key with this id; NULL if it is not failing. */
struct failing *brake_find(const struct brake *b, uint64_t id);

/* Record that an attempt of the key id has failed. */
void brake_add(struct brake *b, uint64_t id);

/* Drop the keys that are no longer failing. */
void brake_prune(struct brake *b, const struct ring *ring, uint64_t now_ms);

/* Save and restore b in an upgrade. No take may be pending. Loading an empty input
 * leaves the brake off. */
void brake_save(const struct brake *b, struct buf *out);
void brake_load(struct brake *b, struct bytes_in *in);

/* Return whether so many keys are failing that the session must take no others. */
static inline bool brake_is_on(const struct brake *b)
{
	return b->limit > 0 && b->n >= b->limit;
}

#endif
