/* SPDX-License-Identifier: MIT */
/* Records when the age of a key begins: when it could first have started, or when a
 * user retried it. Failures, backoffs and moves do not change that time.
 *
 * Most keys can start as soon as they are created. Their age counts from
 * claimed_us, so they need no memory for a second timestamp. */
#include "ring/machine/machine_impl.h"

#include "gossip/base/util.h"

#define PRECISION_US 1000000

static bool is_aging(enum ring_state state, bool is_submitting, bool is_timed)
{
	if (state == RING_DELAYED)
		return !is_timed;
	return state != RING_PARKED && state != RING_DONE &&
	       state != RING_BLOCKED && !is_submitting;
}

static bool is_key_aging(const struct ring_key *key)
{
	return is_aging(key->state, key->submitting, key->backoff_ms == 0);
}

static void clear_ready_time(struct ring_key *key)
{
	if (ring_rare(key->extra)->ready_us != 0)
		extra_rare_of(key)->ready_us = 0;
}

void age_restart(const struct machine *k, struct ring_key *key)
{
	if (k->level >= RING_KEY_AGE_LEVEL &&
	    k->wall_us >= key->claimed_us + PRECISION_US)
		extra_rare_of(key)->ready_us = k->wall_us;
}

/* Return whether key was waiting when q was last resumed, and has not changed since. */
static bool has_waited_for_resume(const struct ring_queue *q,
				  const struct ring_key *key)
{
	return q->resumed_us != 0 && key->since_us <= q->resumed_us &&
	       is_key_aging(key) && !ring_key_is_running(key) &&
	       !key_is_restarting(key);
}

/* Resuming a queue does not visit its keys, so each saves the time at its next change. */
void age_before_change(const struct machine *k, struct ring_key *key)
{
	const struct ring_queue *q = &queue_of(k, key)->pub;

	if (has_waited_for_resume(q, key))
		extra_rare_of(key)->ready_us = q->resumed_us;
}

void age_on_change(const struct machine *k, struct ring_key *key,
		   const struct machine_was *was)
{
	if (!is_key_aging(key))
		clear_ready_time(key);
	else if (was->existed && !is_aging(was->state, was->submitting,
					   was->stage == STAGE_TIMED))
		age_restart(k, key);
}

uint64_t ring_key_aging_since_us(const struct ring_queue *q,
				 const struct ring_key *key)
{
	uint64_t us = most(key->claimed_us, ring_rare(key->extra)->ready_us);

	if (has_waited_for_resume(q, key))
		return q->resumed_us;
	return is_key_aging(key) ? us : 0;
}
