/* SPDX-License-Identifier: MIT */
/* Implements ring/ends.h. */
#include <string.h>

#include "ring/ring_impl.h"

static void report_step(struct ring *r, enum ring_step step)
{
	const struct ring_end_listener *l = &r->config.ends;
	const struct ring_position at = {
		.index = machine_index(r->keys),
		.log_ms = machine_now_ms(r->keys),
		.wall_us = step != RING_STEP_LOADED ? machine_wall_us(r->keys)
						    : 0};

	r->key_ends.index = at.index;
	r->key_ends.is_settled = step != RING_STEP_BEGUN;
	if (l->on_step != NULL)
		l->on_step(l->data, step, at);
}

static void report_new_entry(struct ring *r)
{
	if (machine_index(r->keys) != r->key_ends.index)
		report_step(r, RING_STEP_BEGUN);
}

void key_ends_on_loaded(struct ring *r)
{
	report_step(r, RING_STEP_LOADED);
}

void key_ends_on_applied(struct ring *r)
{
	report_new_entry(r);
	if (!r->key_ends.is_settled && !machine_is_moving(r->keys))
		report_step(r, RING_STEP_SETTLED);
}

static const char *or_empty(const char *s)
{
	return s != NULL ? s : "";
}

static void set_result(const struct ring_key *key, struct ring_end *end)
{
	if (key->state == RING_DONE) {
		end->kind = RING_END_DONE;
		end->verdict = ring_key_verdict(key);
	} else if (ring_key_is_discarded(key)) {
		end->kind = RING_END_DISCARDED;
		end->verdict.result = RING_RESULT_FAILED;
		end->verdict.cause = ring_key_verdict(key).cause;
	} else {
		end->kind = RING_END_FINISHED;
		end->verdict.result = RING_RESULT_SUCCEEDED;
	}
}

static void set_last_attempt(const struct machine *k,
			     const struct ring_key *key, struct ring_end *end)
{
	struct ring_attempt events[RING_HISTORY_MAX];
	size_t n = ring_key_history(key, events);
	uint32_t node = key->holder != RING_NONE ? key->holder : key->from;
	const char *error = NULL;

	for (size_t i = 0; i < n; i++) {
		if (events[i].number == 0)
			continue;
		node = events[i].node;
		end->began_us = events[i].began_us;
		if (events[i].outcome == RING_OUTCOME_SUCCEEDED && i + 1 < n)
			error = NULL; /* it belongs to an earlier end */
		else if (events[i].why != NULL)
			error = events[i].why;
	}
	end->error = or_empty(ring_key_error(key) != NULL ? ring_key_error(key)
							  : error);
	end->n_attempts = ring_key_attempt(key) - 1;
	if (ring_key_is_running(key)) {
		node = key->holder;
		end->began_us = machine_began_us(k, key);
		end->n_attempts++;
	}
	const struct ring_node *known = NULL;

	if (end->kind == RING_END_DISCARDED && end->n_attempts == 0)
		node = RING_NONE; /* it was only offered there */
	if (node != RING_NONE)
		known = node >= RING_FORMER ? machine_former_node(k, node)
					    : machine_node(k, node);
	end->node = known != NULL ? known->name : "";
}

void key_ends_on_key(struct ring *r, const struct ring_key *key,
		     const struct machine_was *was, bool is_removed)
{
	const struct ring_end_listener *l = &r->config.ends;
	bool is_done = key->state == RING_DONE;
	bool has_ended =
		is_removed ? !is_done : is_done && was->state != RING_DONE;

	if (!has_ended || l->on_end == NULL)
		return;
	const struct ring_queue *q = machine_queue_id(r->keys, key->queue);

	if (q == NULL) /* Nobody can ask about a queue that was removed. */
		return;
	struct ring_end end = {
		.index = machine_index(r->keys),
		.queue = key->queue,
		.queue_made_us = ring_end_queue_made_us(q),
		.claimed_us = key->claimed_us,
		.ended_us = machine_wall_us(r->keys),
		.name = key->name,
		.item = or_empty(key->extra != NULL ? key->extra->item : NULL),
		.group = or_empty(key->group)};

	set_result(key, &end);
	set_last_attempt(r->keys, key, &end);
	report_new_entry(r);
	l->on_end(l->data, &end);
}

bool ring_has_unended_key(const struct ring *r, uint32_t queue,
			  const char *name)
{
	const struct ring_key *key =
		machine_find_in(r->keys, queue, name, strlen(name));

	return key != NULL && key->state != RING_DONE;
}
