/* SPDX-License-Identifier: MIT */
/* Tracks how long the keys of a queue have waited without a worker.
 *
 * The timer restarts when a worker leaves, so that restarting a worker raises
 * no warning. Two kinds of worker are ignored: a worker that only returns its
 * keys, because it cannot run its command; and, at the top level, a worker that
 * takes only keys much younger than the oldest, because it does not want the
 * oldest.
 *
 * No log entry's result depends on this state, so it is neither stored nor
 * hashed. */
#include <assert.h>

#include "gossip/base/util.h"
#include "ring/machine/machine_impl.h"

/* The longest gap between two returned keys of one streak; `work` pauses for 5
 * s. */
#define STREAK_GAP_US 30000000
/* How long a worker that only returns its keys may hold one. */
#define BRIEF_HOLD_US 2000000

static bool is_beyond_patience(const struct queue *q, uint64_t from_us,
			       uint64_t to_us)
{
	return (to_us - least(from_us, to_us)) / 1000000 >=
	       ring_patience_s(q->pub.policy[RING_POLICY_PATIENCE]);
}

static bool has_workers(const struct queue *q)
{
	return q->pub.n_running + q->pub.n_idle + q->staffing.n_taken > 0;
}

void staffing_on_arrival(const struct machine *k, struct queue *q)
{
	if (!has_workers(q))
		q->staffing.arrived_us = k->wall_us;
}

void staffing_on_leave(const struct machine *k, struct queue *q,
		       const struct ring_key *key)
{
	struct staffing *s = &q->staffing;
	uint64_t claimed_us = q == &k->top && key != NULL ? key->claimed_us : 0;

	/* Keep the record of a recent worker that took old keys, instead of
	 * replacing it with one that took a much newer key. */
	if (is_beyond_patience(q, s->claimed_us, claimed_us) &&
	    !is_beyond_patience(q, s->left_us, k->wall_us))
		return;
	s->left_us = k->wall_us;
	s->claimed_us = claimed_us;
}

void staffing_on_success(struct machine *k, const struct ring_key *key)
{
	if (key->queue != RING_TOP || key->state != RING_OFFERED ||
	    ring_key_is_once(key))
		return;
	staffing_on_leave(k, &k->top, key);
	if (key->holder != RING_NONE)
		node_at(k, key->holder)->worked_us = k->wall_us;
}

static uint64_t n_ended_attempts(const struct queue *q)
{
	return q->pub.n_succeeded + q->pub.n_failed;
}

static bool has_return_streak(const struct queue *q, uint64_t now_us)
{
	const struct staffing *s = &q->staffing;

	return s->streak_us != 0 && s->n_ended == n_ended_attempts(q) &&
	       now_us <= s->returned_us + STREAK_GAP_US;
}

void staffing_on_return(const struct machine *k, struct queue *q)
{
	struct staffing *s = &q->staffing;

	if (!has_return_streak(q, k->wall_us))
		s->streak_us = k->wall_us;
	s->returned_us = k->wall_us;
	s->n_ended = n_ended_attempts(q);
}

void staffing_set_startable(const struct machine *k, struct queue *q,
			    bool is_startable)
{
	struct staffing *s = &q->staffing;

	if (!s->is_startable)
		s->startable_us = k->wall_us;
	s->is_startable = is_startable;
}

uint64_t staffing_waits_since_us(const struct queue *q,
				 const struct ring_key *key, uint64_t now_us)
{
	const struct staffing *s = &q->staffing;
	uint64_t us = most(key->since_us, s->startable_us);

	if (key->reason == RING_GIVEN_BACK && has_return_streak(q, now_us) &&
	    key->since_us <= s->returned_us)
		return least(us, most(s->streak_us, key->claimed_us));
	return us;
}

/* Return the wall clock time since which the waiting keys of q have had no
 * worker, or 0. Idle top-level workers are not in the log. They can be ignored,
 * because they would already have taken any key that they want. */
uint64_t staffing_lacks_since_us(const struct queue *q, uint64_t oldest_us,
				 uint64_t now_us)
{
	const struct staffing *s = &q->staffing;
	bool is_passed_over = oldest_us != 0 &&
			      is_beyond_patience(q, oldest_us, s->claimed_us);
	bool is_brief = now_us < s->arrived_us + BRIEF_HOLD_US;
	uint64_t us = is_passed_over || oldest_us > s->left_us ? oldest_us
							       : s->left_us;

	assert(q->pub.id == RING_TOP || s->n_taken == 0);
	if (has_workers(q) ? !is_brief : oldest_us == 0)
		return 0;
	if (has_return_streak(q, now_us))
		return least(us, s->streak_us);
	return is_passed_over || !has_workers(q) ? us : 0;
}

size_t machine_n_worker_nodes(const struct machine *k, uint32_t queue)
{
	const struct queue *q = queue_at(k, queue);
	struct ids nodes = {0};
	size_t n = 0;

	for (const struct demand *d = q->demands; d != NULL; d = d->next)
		ids_push(&nodes, d->user.node);
	for (const struct load *l = q->loads; l != NULL; l = l->hh.next)
		if (l->n_held + l->n_releasing > 0)
			ids_push(&nodes, l->node);
	if (nodes.n > 0)
		ids_sort(&nodes);
	for (uint32_t i = 0; i < nodes.n; i++)
		n += i == 0 || nodes.at[i] != nodes.at[i - 1];
	ids_finish(&nodes);
	return n;
}
