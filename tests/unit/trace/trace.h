/* SPDX-License-Identifier: MIT */
/* Generates a random log from a feature level and a seed.
 *
 * tests/golden/RELEASE.trace has the state hashes that each release computed for
 * these logs, so the log of a released level must never change:
 *
 * - Put whatever is new, including its random numbers, under a test of last_level.
 *   A new argument needs no such test if its value comes from the index.
 * - Write limits as numbers, because a constant such as RING_N_POLICIES grows.
 * - Draw at most one random number in an initializer or a list of arguments,
 *   because compilers evaluate them in different orders. */
#ifndef TESTS_TRACE_TRACE_H
#define TESTS_TRACE_TRACE_H

#include "ring/machine/machine.h"
#include "tests/unit/check.h"

#define TRACE_NODES 4

/* Each log uses only some of these, so that the others do not keep it from reaching
 * rare states. */
enum trace_feature {
	TRACE_TOP = 1 << 0,
	TRACE_QUEUES = 1 << 1,
	TRACE_POLICIES = 1 << 2,
	TRACE_SHARDS = 1 << 3,
	TRACE_GROUPS = 1 << 4,
	TRACE_DEPENDENCIES = 1 << 5,
	TRACE_TIMES = 1 << 6,
	TRACE_USERS = 1 << 7,
	TRACE_RESUBMISSIONS = 1 << 8,
	TRACE_ANY_OPERATION = 1 << 9,
	TRACE_BROKEN_NODE = 1 << 10,
	TRACE_CHURN = 1 << 11,
	TRACE_LONG_PAUSES = 1 << 12,
	TRACE_ELECTIONS = 1 << 13,
	TRACE_ONCE = 1 << 14,
	/* These are chosen by the seed, from feature level 10 on. */
	TRACE_INCOMPLETE_KEYS = 1 << 15,
	TRACE_HUNG_JOBS = 1 << 16,
	/* Likewise from feature level 12 on. */
	TRACE_NAMED_BATCHES = 1 << 17,
	TRACE_KEEP = 1 << 18,
};

/* What a log has so much of that it reaches quotas, eviction or slicing. */
enum trace_crowd {
	TRACE_CROWD_NONE,
	TRACE_CROWD_BYTES,
	TRACE_CROWD_KEYS,
	TRACE_CROWD_ELECTIONS,
	TRACE_CROWD_QUEUES,
	TRACE_CROWD_USERS, /* from feature level 11 on */
};

struct trace {
	const struct machine *machine; /* borrowed during trace_next() */
	uint64_t random;
	unsigned last_level;
	unsigned features; /* enum trace_feature */
	enum trace_crowd crowd;
	uint32_t n_names, n_queues;
	uint64_t index, now_ms, wall_us;
	uint64_t seqs[TRACE_NODES];
	struct buf entry;
};

/* The log may begin at a lower level, and then rises to last_level. */
void trace_init(struct trace *t, unsigned last_level, uint64_t seed);
void trace_finish(struct trace *t);
/* Set t->index and t->entry to the next entry for k, which has applied all earlier
 * ones. Returns false at the end of the log. */
bool trace_next(struct trace *t, const struct machine *k);

/* ---- Shared by the files of this folder ---- */

void requests_put_random(struct trace *t);
void requests_put_crowd(struct trace *t);
/* Either may return NULL. */
const struct ring_key *requests_pick_key(struct trace *t);
const struct ring_election *requests_pick_election(struct trace *t);

static inline uint32_t below(struct trace *t, uint32_t n)
{
	return (uint32_t)(check_random(&t->random) % n);
}

static inline bool one_in(struct trace *t, uint32_t n)
{
	return below(t, n) == 0;
}

/* Return true once in n times, if the log has this feature. */
static inline bool uses(struct trace *t, enum trace_feature feature, uint32_t n)
{
	return (t->features & feature) != 0 && one_in(t, n);
}

#define ONE_OF(t, ...)                                                         \
	((const uint64_t[]){__VA_ARGS__})[below(                               \
		t,                                                             \
		sizeof((const uint64_t[]){__VA_ARGS__}) / sizeof(uint64_t))]

#endif
