/* SPDX-License-Identifier: MIT */
/* Failures: how often a key was worked on in vain, and why the last time.
 *
 * It counts as a failure if a node gives a key back, or dies while it works on
 * it; but not if the key was merely offered to the node, or asked back from it.
 * Nor does a lost lease count. If an attempt loses its node or lease after an hour,
 * the count begins anew. When the count reaches max_attempts the key is parked, so
 * that a key that kills its machine does not go on to the next machine for ever. */
#include "ring/machine/machine_impl.h"

#include <xxhash.h>

#include "gossip/base/util.h"

#define LONG_MS 3600000
/* From this feature level, the time for which a job hangs is not progress. */
#define HANG_COUNTS_LEVEL 10
/* From this feature level, a job's own failure counts however long it has run. */
#define OWN_FAILURE_COUNTS_LEVEL 12
/* From this feature level, a lost lease does not use up an attempt. */
#define LEASE_UNCOUNTED_LEVEL 12

static uint64_t long_run_ms(const struct machine *k, const struct ring_key *key)
{
	return queue_is_spread(queue_of(k, key)) ? RING_SHARD_STABLE_MS
						 : LONG_MS;
}

bool fail_has_run_long(const struct machine *k, const struct ring_key *key)
{
	return k->now_ms - key->since_ms >= long_run_ms(k, key);
}

static bool is_failure(enum ring_outcome outcome)
{
	return outcome == RING_OUTCOME_FAILED ||
	       outcome == RING_OUTCOME_TIMEOUT ||
	       outcome == RING_OUTCOME_WORKER_DIED ||
	       outcome == RING_OUTCOME_NODE_DIED;
}

unsigned fail_streak(const struct machine *k, const struct ring_key *key,
		     uint64_t now_ms, uint64_t *first_us)
{
	struct ring_attempt events[RING_HISTORY_MAX];
	size_t i = ring_key_history(key, events);
	uint64_t long_ms = long_run_ms(k, key);
	unsigned n = 0;

	if (ring_key_is_running(key) && now_ms >= key->since_ms + long_ms)
		return 0;
	while (i-- > 0 && is_failure(events[i].outcome)) {
		n++;
		*first_us = events[i].ended_us;
		if (*first_us >= events[i].began_us + long_ms * 1000)
			break;
	}
	return n;
}

static uint64_t most_attempts(const struct machine *k,
			      const struct ring_key *key)
{
	return queue_of(k, key)->pub.policy[RING_POLICY_ATTEMPTS];
}

/* Return whether the attempt that fails with cause resets the earlier failures. Shards
 * never finish, so even healthy ones fail some day.
 *
 * Below OWN_FAILURE_COUNTS_LEVEL, a job that misses its heartbeat has worked until its
 * last one, but a job that exceeds its time limit may have hung from the start. */
static bool has_made_progress(const struct machine *k,
			      const struct ring_key *key, enum ring_cause cause)
{
	/* This is 0 under `work`, which is the only one to enforce a time limit. */
	uint64_t heartbeat_ms = ring_rare(key->extra)->heartbeat_ms;

	if (cause == RING_CAUSE_NODE_DIED || queue_is_spread(queue_of(k, key)))
		return fail_has_run_long(k, key);
	if (k->level >= OWN_FAILURE_COUNTS_LEVEL)
		return false;
	if (k->level < HANG_COUNTS_LEVEL || cause != RING_CAUSE_TIMEOUT)
		return fail_has_run_long(k, key);
	return heartbeat_ms != 0 &&
	       k->now_ms - key->since_ms >= LONG_MS + heartbeat_ms;
}

void fail_count(struct machine *k, struct ring_key *key, enum ring_cause cause,
		const void *why, size_t len)
{
	if (has_made_progress(k, key, cause))
		key->attempts = 0;
	if (key->attempts < UINT16_MAX)
		key->attempts++;
	extra_set_error(k, key, cause, why, len);
	if (queue_has_totals(k, key))
		queue_of(k, key)->pub.n_failed++;
}

bool fail_has_spare(const struct machine *k, const struct ring_key *key)
{
	uint64_t most = most_attempts(k, key);

	return most == 0 || key->attempts + 1U < most;
}

bool fail_is_last(const struct machine *k, const struct ring_key *key)
{
	uint64_t most = most_attempts(k, key);

	return most != 0 && key->attempts >= most;
}

bool fail_is_final(const struct machine *k, const struct ring_key *key,
		   const struct entry_op *op)
{
	return (op->type == RING_PARK && !op->args.is_spent) ||
	       most_attempts(k, key) == 1;
}

bool fail_is_lease_loss(const struct machine *k, const struct ring_key *key,
			const struct entry_op *op)
{
	return k->level >= LEASE_UNCOUNTED_LEVEL &&
	       op->args.cause == RING_CAUSE_LEASE_LOST &&
	       !fail_is_final(k, key, op);
}

/* The backoff grows, because the command may be what starves its node. */
uint32_t fail_on_lease_loss(const struct machine *k, struct ring_key *key)
{
	uint64_t first_us = 0;
	unsigned n = fail_streak(k, key, k->now_ms, &first_us);

	if (fail_has_run_long(k, key))
		key->attempts = 0;
	return fail_backoff_ms(k, key, n > 0 ? n : 1);
}

/* The back-off doubles from the first to the longest. In a queue it varies by up
 * to a quarter within these bounds, so that keys that have failed together do
 * not come back together. */
uint32_t fail_backoff_ms(const struct machine *k, const struct ring_key *key,
			 unsigned failures)
{
	uint64_t pair = queue_of(k, key)->pub.policy[RING_POLICY_BACKOFF];
	uint64_t first = ring_pair_first(pair),
		 longest = ring_pair_second(pair);

	if (failures == 0)
		return 0;
	uint64_t ms = least(first << least(failures - 1, 31), longest);

	if (key->queue == RING_TOP)
		return (uint32_t)ms;
	uint64_t high = least(ms + ms / 4, longest);
	uint64_t low = high - high / 5 > first ? high - high / 5 : first;
	uint64_t dice = XXH3_64bits_withSeed(NULL, 0, key->token + key->id);

	return (uint32_t)(low + dice % (high - low + 1));
}
