/* SPDX-License-Identifier: MIT */
/* Decides whether a key has succeeded and, if not, what the cause was.
 *
 * From feature level 5 on, the cause is recorded with the error. Older keys, and
 * failures that a worker reports without a cause, have only the error text and the
 * history, so the cause is inferred from those. The machine stores what this file
 * infers when it closes a key, so a change here needs a new feature level. */
#include "ring/machine/machine_impl.h"

#include <string.h>

static const char *const result_names[RING_N_RESULTS] = {
	[RING_RESULT_PENDING] = "pending",
	[RING_RESULT_SUCCEEDED] = "succeeded",
	[RING_RESULT_FAILED] = "failed",
	[RING_RESULT_SKIPPED] = "skipped",
};

static const struct {
	const char *name;
	const char *legacy_error; /* how its text begins in 1.2.0, or NULL */
} causes[RING_N_CAUSES] = {
	[RING_CAUSE_FAILURE] = {"failure", NULL},
	[RING_CAUSE_TIMEOUT] = {"timeout", NULL},
	[RING_CAUSE_OUT_OF_MEMORY] = {"out-of-memory", RING_ERROR_MEMORY},
	[RING_CAUSE_CANNOT_RUN] = {"cannot-run", NULL},
	[RING_CAUSE_LEASE_LOST] = {"lease-lost", RING_ERROR_LEASE},
	[RING_CAUSE_STOPPED] = {"stopped", NULL},
	[RING_CAUSE_WORKER_DIED] = {"worker-died", RING_ERROR_WORKER},
	[RING_CAUSE_NODE_DIED] = {"node-died", RING_ERROR_NODE},
	[RING_CAUSE_CANCELLED] = {"cancelled", NULL},
	[RING_CAUSE_PARKED] = {"parked", NULL},
	[RING_CAUSE_DEPENDENCY] = {"dependency", RING_ERROR_DEPENDENCY},
	[RING_CAUSE_INCOMPLETE] = {"incomplete", RING_ERROR_INCOMPLETE},
	[RING_CAUSE_OVERLAP] = {"overlap", NULL},
	[RING_CAUSE_MISSED] = {"missed", NULL},
	[RING_CAUSE_NO_SPACE] = {"no-space", NULL},
};

/* ---- Causes that were not recorded ---- */

static enum ring_cause cause_from_error_text(const char *error)
{
	for (enum ring_cause c = 0; error != NULL && c < RING_N_CAUSES; c++) {
		const char *text = causes[c].legacy_error;

		if (text != NULL && strncmp(error, text, strlen(text)) == 0)
			return c;
	}
	return RING_CAUSE_NONE;
}

static enum ring_cause event_cause(const struct ring_attempt *event)
{
	static const uint8_t by_outcome[RING_N_OUTCOMES] = {
		[RING_OUTCOME_FAILED] = RING_CAUSE_FAILURE,
		[RING_OUTCOME_TIMEOUT] = RING_CAUSE_TIMEOUT,
		[RING_OUTCOME_WORKER_DIED] = RING_CAUSE_WORKER_DIED,
		[RING_OUTCOME_NODE_DIED] = RING_CAUSE_NODE_DIED,
		[RING_OUTCOME_CANCELLED] = RING_CAUSE_CANCELLED,
	};
	enum ring_cause cause = cause_from_error_text(event->why);

	if (cause != RING_CAUSE_NONE)
		return cause;
	if (event->outcome != RING_OUTCOME_STOPPED)
		return by_outcome[event->outcome];
	return event->status == 126 || event->status == 127
		       ? RING_CAUSE_CANNOT_RUN
		       : RING_CAUSE_STOPPED;
}

/* Infer why a key was closed without success. `once` cancels a run before
 * closing it, unless it skips the run because of an overlap. */
static enum ring_cause infer_closed_key_cause(const struct ring_evidence *e)
{
	enum ring_cause cause = RING_CAUSE_OVERLAP;

	for (size_t i = e->n_history - 1; i-- > 0;) {
		const struct ring_attempt *event = &e->history[i];

		if (event->outcome == RING_OUTCOME_SUCCEEDED)
			break;
		if (event->number != 0 && event_cause(event) != RING_CAUSE_NONE)
			return event_cause(event);
		if (event->outcome == RING_OUTCOME_CANCELLED)
			cause = RING_CAUSE_MISSED;
	}
	return cause;
}

static enum ring_cause infer_unfinished_key_cause(const struct ring_evidence *e)
{
	bool has_error = e->error != NULL && e->error[0] != '\0';
	enum ring_cause cause = cause_from_error_text(e->error);

	for (size_t i = e->n_history; cause == RING_CAUSE_NONE && i-- > 0;) {
		if (e->history[i].outcome == RING_OUTCOME_SUCCEEDED)
			break;
		cause = event_cause(&e->history[i]);
	}
	if (has_error)
		return cause != RING_CAUSE_NONE ? cause : RING_CAUSE_FAILURE;
	if (e->is_parked &&
	    (cause == RING_CAUSE_NONE || cause == RING_CAUSE_STOPPED))
		return RING_CAUSE_PARKED;
	return cause;
}

/* ---- Results ---- */

static bool is_closed(const struct ring_evidence *e)
{
	return e->n_history > 0 &&
	       e->history[e->n_history - 1].outcome == RING_OUTCOME_SKIPPED;
}

static struct ring_evidence evidence_of(const struct ring_key *key)
{
	const struct ring_extra *x = key->extra;

	return (struct ring_evidence){.is_done = key->state == RING_DONE,
				      .is_parked = key->state == RING_PARKED,
				      .cause = key->cause,
				      .error = ring_key_error(key),
				      .history = x != NULL ? x->history : NULL,
				      .n_history =
					      x != NULL ? x->n_history : 0};
}

struct ring_verdict ring_key_verdict(const struct ring_key *key)
{
	const struct ring_evidence e = evidence_of(key);

	return ring_judge(&e);
}

struct ring_verdict ring_judge(const struct ring_evidence *e)
{
	struct ring_verdict v = {RING_RESULT_FAILED, e->cause};

	if (e->is_done && !is_closed(e))
		return (struct ring_verdict){.result = RING_RESULT_SUCCEEDED};
	if (v.cause == RING_CAUSE_NONE)
		v.cause = e->is_done ? infer_closed_key_cause(e)
				     : infer_unfinished_key_cause(e);
	if (!e->is_done && !e->is_parked)
		v.result = RING_RESULT_PENDING;
	else if (v.cause == RING_CAUSE_OVERLAP || v.cause == RING_CAUSE_MISSED)
		v.result = RING_RESULT_SKIPPED;
	return v;
}

bool ring_key_is_closed(const struct ring_key *key)
{
	const struct ring_evidence e = evidence_of(key);

	return is_closed(&e);
}

bool ring_key_is_failing(const struct ring_key *key)
{
	const struct ring_again *a = ring_key_again(key);

	return a != NULL && a->n_failed > a->n_served &&
	       key->state != RING_PARKED;
}

bool ring_cause_is_crash(enum ring_cause cause)
{
	return cause == RING_CAUSE_WORKER_DIED ||
	       cause == RING_CAUSE_NODE_DIED ||
	       cause == RING_CAUSE_OUT_OF_MEMORY ||
	       cause == RING_CAUSE_LEASE_LOST;
}

/* ---- Names ---- */

static bool name_equals(const char *known, const char *name, size_t len)
{
	return strlen(known) == len && memcmp(known, name, len) == 0;
}

const char *ring_result_name(enum ring_result result)
{
	return result_names[result];
}

const char *ring_cause_name(enum ring_cause cause)
{
	return causes[cause].name;
}

enum ring_result ring_result_parse(const char *name, size_t len)
{
	for (enum ring_result r = 0; r < RING_N_RESULTS; r++)
		if (name_equals(result_names[r], name, len))
			return r;
	return RING_RESULT_FAILED;
}

enum ring_cause ring_cause_parse(const char *name, size_t len)
{
	for (enum ring_cause c = RING_CAUSE_FAILURE; c < RING_N_CAUSES; c++)
		if (name_equals(causes[c].name, name, len))
			return c;
	return len == 0 ? RING_CAUSE_NONE : RING_CAUSE_FAILURE;
}
