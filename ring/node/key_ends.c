/* SPDX-License-Identifier: MIT */
/* Implements ring/ends.h. */
#include <stdio.h>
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

static const char *node_name(const struct machine *k, uint32_t node)
{
	const struct ring_node *known = NULL;

	if (node != RING_NONE)
		known = node >= RING_FORMER ? machine_former_node(k, node)
					    : machine_node(k, node);
	return known != NULL ? known->name : "";
}

/* The event of a node's death has no text. The result lasts until the next call. */
static const char *death_error(const struct machine *k, uint32_t node)
{
	static thread_local char error[RING_ERROR_MAX + 1];

	snprintf(error, sizeof(error), RING_ERROR_NODE "%.240s",
		 node_name(k, node));
	return error;
}

/* Say why another attempt has followed e, which has no text. The result lasts until the
 * next call. */
static const char *rerun_reason(const struct machine *k,
				const struct ring_attempt *e)
{
	static const char *const reasons[RING_N_OUTCOMES] = {
		[RING_OUTCOME_FAILED] = "it was given back",
		[RING_OUTCOME_TIMEOUT] = "it timed out",
		[RING_OUTCOME_WORKER_DIED] = "its worker ended",
		[RING_OUTCOME_STOPPED] = "its daemon or its worker stopped",
		[RING_OUTCOME_MOVED] = "it was handed over",
		[RING_OUTCOME_POSTPONED] = "it was postponed",
		[RING_OUTCOME_CANCELLED] = "it was cancelled",
	};
	static thread_local char reason[RING_ERROR_MAX + 1];
	const char *node = node_name(k, e->node);

	if (e->number == 0 || reasons[e->outcome] == NULL)
		return NULL;
	snprintf(reason, sizeof(reason), "%s%s%.200s", reasons[e->outcome],
		 node[0] != '\0' ? " on " : "", node);
	return reason;
}

/* The attempts of a key since its previous end or resubmission. */
struct own_attempts {
	uint32_t n;
	/* With number 0, none is known, and the node is where the key last was. */
	struct ring_attempt last;
	struct ring_attempt previous; /* the one before last, likewise */
	/* The last one that any of them gave, or else how `previous` has ended; or NULL. */
	const char *error;
};

static struct own_attempts own_attempts_of(const struct machine *k,
					   const struct ring_key *key)
{
	struct ring_attempt events[RING_HISTORY_MAX];
	size_t n_events = ring_key_history(key, events);
	uint32_t n_earlier = ring_rare(key->extra)->n_earlier_attempts;
	uint32_t n = ring_key_attempt(key) - 1;
	struct own_attempts own = {.n = n > n_earlier ? n - n_earlier : 0,
				   .last.node = key->holder != RING_NONE
							? key->holder
							: key->from};

	for (const struct ring_attempt *e = events; e < events + n_events;
	     e++) {
		if (e->number <= n_earlier)
			continue;
		/* `once` takes a key in order to skip it, and runs no command. */
		if (e->outcome == RING_OUTCOME_SKIPPED) {
			own.n -= own.n > 0;
			continue;
		}
		own.previous = own.last;
		own.last = *e;
		if (e->why != NULL)
			own.error = e->why;
		else if (e->outcome == RING_OUTCOME_NODE_DIED)
			own.error = death_error(k, e->node);
	}
	if (ring_key_is_running(key) && !(key->flags & RING_FLAG_UNBEGUN)) {
		own.previous = own.last;
		own.last = (struct ring_attempt){
			.number = n_earlier + ++own.n,
			.node = key->holder,
			.began_us = machine_began_us(k, key)};
	}
	if (own.error == NULL)
		own.error = rerun_reason(k, &own.previous);
	return own;
}

/* Fill in the rest of end, which has its kind, verdict and closer. */
static void describe(const struct machine *k, const struct ring_key *key,
		     struct ring_end *end)
{
	const struct ring_queue *q = machine_queue_id(k, key->queue);
	const struct own_attempts own = own_attempts_of(k, key);
	bool has_succeeded = end->verdict.result == RING_RESULT_SUCCEEDED;
	/* A success by hand is not the work of any attempt. */
	bool names_attempt = own.n > 0 && !(has_succeeded && end->closer != 0);
	/* A resubmission leaves the key its error. */
	bool has_own_error =
		ring_key_error(key) != NULL &&
		(!has_succeeded || own.n > (ring_key_is_running(key) ? 1 : 0));

	end->queue = key->queue;
	end->queue_made_us = q != NULL ? ring_end_queue_made_us(q) : 0;
	end->is_in_batch_queue = q != NULL && q->is_batch;
	end->name = key->name;
	end->item = or_empty(key->extra != NULL ? key->extra->item : NULL);
	end->group = or_empty(key->group);
	end->claimed_us = key->claimed_us;
	end->n_attempts = own.n;
	end->error = or_empty(has_own_error ? ring_key_error(key) : own.error);
	end->node = names_attempt ? node_name(k, own.last.node) : "";
	end->began_us = names_attempt ? own.last.began_us : 0;
	if (!has_succeeded && end->kind != RING_END_DISCARDED)
		end->failed_us = own.last.ended_us;
}

void ring_describe_end(const struct ring *r, const struct ring_key *key,
		       struct ring_end *out)
{
	*out = (struct ring_end){.kind = RING_END_DONE,
				 .verdict = ring_key_verdict(key),
				 .closer = ring_rare(key->extra)->closer,
				 .ended_us = key->since_us};
	describe(r->keys, key, out);
}

static void set_result(const struct ring_key *key, struct ring_end *end)
{
	if (key->state == RING_DONE) {
		/* With a pending submission, the key never appears in done/. */
		end->kind = ring_key_runs_again(key) ? RING_END_FINISHED
						     : RING_END_DONE;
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

void key_ends_on_end(void *ring, const struct ring_key *key, uint32_t closer)
{
	struct ring *r = ring;
	const struct ring_end_listener *l = &r->config.ends;

	if (l->on_end == NULL)
		return;
	/* Nobody can ask about a queue that was removed. */
	if (machine_queue_id(r->keys, key->queue) == NULL)
		return;
	struct ring_end end = {.index = machine_index(r->keys),
			       .closer = closer,
			       .ended_us = machine_wall_us(r->keys)};

	set_result(key, &end);
	describe(r->keys, key, &end);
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
