/* SPDX-License-Identifier: MIT */
/* Keeps a key away from the nodes on which its worker allows no more attempts.
 *
 * Such a key is not parked at once if another node should try it (ring/blame.h). The
 * node where it has failed is often the only idle one, and there the command would find
 * what its first run has left. So the key waits until another node is idle, and is
 * parked when none is left to wait for. */
#include "ring/machine/blame/blame_impl.h"

#include "gossip/base/util.h"

#define EXCLUSION_LEVEL 13

/* When its delay ends, a key checks whether a node is left to wait for. That changes the
 * key, and thousands may wait. So the delay is a fraction of the time that the key has
 * waited, within these bounds. */
#define DELAY_DIVISOR 4
#define DELAY_MIN_MS  1000
#define DELAY_MAX_MS  30000

static struct ring_attempt *last_event(const struct ring_key *key)
{
	return &key->extra->history[key->extra->n_history - 1];
}

void exclusion_on_failure(const struct machine *k, struct ring_key *key,
			  const struct entry_op *op)
{
	const struct queue *q = queue_of(k, key);

	if (k->level < EXCLUSION_LEVEL || op->type != RING_PARK ||
	    q == &k->top || queue_is_spread(q) ||
	    op->args.cause == RING_CAUSE_LEASE_LOST)
		return;
	last_event(key)->exclusion = op->args.blame != BLAME_KEY
					     ? RING_EXCLUDES_SLOT
					     : RING_EXCLUDES_NODE;
}

static bool awaits_other_node(const struct ring_key *key)
{
	return key->extra != NULL && key->extra->n_history > 0 &&
	       last_event(key)->exclusion == RING_EXCLUDES_NODE;
}

bool exclusion_is_waiting(const struct ring_key *key)
{
	return slot_of(key)->stage == STAGE_BACKOFF &&
	       !key_is_restarting(key) && awaits_other_node(key);
}

/* Any other event ends the exclusions, because an interrupted command must run again. */
static bool excludes_node(const struct ring_key *key, uint32_t node)
{
	for (uint32_t i = key->extra ? key->extra->n_history : 0; i-- > 0;) {
		const struct ring_attempt *a = &key->extra->history[i];

		if (a->exclusion == RING_EXCLUDES_NOTHING)
			break;
		if (a->exclusion == RING_EXCLUDES_NODE && a->node == node)
			return true;
	}
	return false;
}

struct demand *exclusion_next_demand(const struct machine *k,
				     const struct ring_key *key,
				     const struct demand *after)
{
	const struct queue *q = queue_of(k, key);
	struct demand *d = demand_next(k, q, after);

	while (d != NULL && excludes_node(key, d->user.node))
		d = demand_next(k, q, d);
	return d;
}

/* Only the first key of a stage is the same on all replicas. The others wait until they
 * are first, or until their delay ends. */
struct ring_key *exclusion_next_to_wake(const struct machine *k,
					const struct queue *q)
{
	struct ring_key *key = order_first(k, &q->stages[STAGE_BACKOFF]);

	if (key == NULL || !awaits_other_node(key) || queue_is_spread(q) ||
	    !queue_may_start(k, q))
		return NULL;
	return exclusion_next_demand(k, key, NULL) != NULL ? key : NULL;
}

uint32_t exclusion_delay_ms(const struct machine *k, const struct ring_key *key)
{
	const struct demand *idle = demand_next(k, queue_of(k, key), NULL);
	uint64_t failed_us = least(last_event(key)->ended_us, k->wall_us);
	uint64_t ms = (k->wall_us - failed_us) / 1000 / DELAY_DIVISOR;

	if (!evidence_has_other_node(k, key, idle->user.node))
		return 0;
	return ms > DELAY_MIN_MS ? (uint32_t)least(ms, DELAY_MAX_MS)
				 : DELAY_MIN_MS;
}
