/* SPDX-License-Identifier: MIT */
/* Explains why a key does not start although no policy, start time or dependency
 * holds it back. The answers are for reports; no decision depends on them. */
#ifndef RING_OBSTACLE_H
#define RING_OBSTACLE_H

#include "ring/ring.h"

enum ring_obstacle_kind {
	RING_OBSTACLE_NONE,
	/* It is offered at the top level, but its backoff has not ended. */
	RING_OBSTACLE_BACKOFF,
	/* The nodes that could run it lack disk space. */
	RING_OBSTACLE_DISK,
	/* The only idle workers are on barred nodes. */
	RING_OBSTACLE_BARRED,
	/* `work` does not run it concurrently with the key `ahead`: both were
	 * interrupted by a crash, and one of them is on its last attempt. */
	RING_OBSTACLE_LAST_ATTEMPT,
	/* With claims=owner, the node to which it is offered has no active
	 * worker. */
	RING_OBSTACLE_OWNER,
	/* Its worker allows no more attempts, and those of other nodes are busy. */
	RING_OBSTACLE_ELSEWHERE,

	/* Only ring_queue_obstacle() returns the following. */
	/* It is a shard, and no worker is idle. */
	RING_OBSTACLE_NO_WORKER,
	/* It is cancelled or a moving shard, and its holder has not released it. */
	RING_OBSTACLE_RELEASE,
	/* It is blocked by a cancelled key. */
	RING_OBSTACLE_CANCELLED,
	/* It is a shard that keeps failing. */
	RING_OBSTACLE_FAILING,
	/* It is a job whose attempts keep losing their node's lease. */
	RING_OBSTACLE_LEASE,
	/* It is one of several jobs that have failed since the last success. */
	RING_OBSTACLE_OUTAGE,
};

/* The keys are borrowed until the next turn of the loop. */
struct ring_obstacle {
	enum ring_obstacle_kind kind;
	const struct ring_key *key;
	const struct ring_key *ahead; /* for RING_OBSTACLE_LAST_ATTEMPT */
	uint64_t since_us;	      /* wall clock */
};

struct ring_obstacle ring_key_obstacle(const struct ring *r,
				       const struct ring_key *key);

/* Find a key of the queue that has had an obstacle for longer than the policy's
 * `patience`. Only a bounded sample of the keys is examined. Backoffs, barred
 * nodes and busy workers are ignored. */
struct ring_obstacle ring_queue_obstacle(const struct ring *r, uint32_t queue,
					 uint64_t now_us);

#endif
