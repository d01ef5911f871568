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
	bool is_asked; /* the session is taking it again */
};

/* Begins as {0}. */
struct brake {
	uint64_t limit; /* N; 0: none */
	struct failing *keys;
	size_t n, cap;
	uint64_t
		parked_ms; /* since when N of them are parked; 0: they are not */
};

void brake_finish(struct brake *b);

/* Find the key with this id; NULL if it is not failing. */
struct failing *brake_find(const struct brake *b, uint64_t id);

/* An attempt of that key has failed. */
void brake_add(struct brake *b, uint64_t id);

/* Drop the keys that are no longer failing. */
void brake_review(struct brake *b, const struct ring *ring, uint64_t now_ms);

/* For an upgrade, when no key is being taken. An empty input loads no brake. */
void brake_save(const struct brake *b, struct buf *out);
void brake_load(struct brake *b, struct bytes_in *in);

static inline bool brake_is_on(const struct brake *b)
{
	return b->limit > 0 && b->n >= b->limit;
}

#endif
