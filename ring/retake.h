/* SPDX-License-Identifier: MIT */
/* Keeps top-level keys with their workers through a restart of the daemon.
 *
 * A worker's lock outlives the daemon if the mount does. A daemon that has such workers
 * marks its obituary, so that the leader waits for its lease instead of declaring it down
 * at once. If the next daemon comes up by then, the node's keys are offered to the node
 * itself. Before that daemon shows any of them, it
 *
 *   takes the keys whose locks are still held, and
 *   passes all other offers to other nodes, where a down would have sent them.
 *
 * Both are ordinary operations, so a key never has two holders. If either fails, the key
 * stays offered.
 *
 * Thread: the loop. */
#ifndef RING_RETAKE_H
#define RING_RETAKE_H

#include "ring/ring.h"

/* Set whether this process's own obituary, which ring_run() has given, asks the leader to
 * wait for a next daemon. Release 2.0.0 ignores a marked obituary, and so waits too. */
void ring_mark_returning(uint8_t *obituary, bool may_return);

/* Return for how many more milliseconds a next daemon could keep this node's keys, if this
 * one ended now with a marked obituary. No other node gets them meanwhile. */
uint32_t ring_return_ms(const struct ring *r, uint64_t now_ms);

/* A key on which a worker of the previous daemon still has its lock. */
struct ring_locked_key {
	char *name;
	uint64_t first_token; /* with which that worker's attempt began */
	uint64_t lock, opener, locker; /* for the caller */
	uint64_t id, token; /* result: as it is held again; 0 if it is not */
};

struct ring_retake {
	struct ring_locked_key *keys; /* borrowed until the retake is over */
	size_t n_keys;
	bool was_marked; /* the previous daemon's obituary was marked */
};

/* Begin the retake. Each process calls this once, as soon as ring_self() is known, even
 * if it has no locked keys. */
void ring_retake(struct ring *r, uint64_t now_ms,
		 const struct ring_retake *what);
/* Return whether the results are there. That takes at most one lease. */
bool ring_retake_is_over(const struct ring *r);

#endif
