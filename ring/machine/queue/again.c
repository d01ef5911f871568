/* SPDX-License-Identifier: MIT */
/* Resubmission of an existing key. Every resubmission is followed by a run that
 * sees its note, or a newer note.
 *
 *                 the key                the submission
 *   waits    ->   keeps its place        takes effect at once
 *   done, parked  waits again            takes effect at once
 *   busy     ->   continues              stays pending; a later one replaces it
 *
 * A key is busy while a command, or the producer of its first submission, may
 * still write its note. A pending submission takes effect atomically with the
 * change that ends the busy period. So the key is never visible as done or
 * parked in between, and its dependents keep waiting. n_served and n_failed
 * record the outcomes of those runs, for callers that wait for a particular
 * submission.
 *
 * In an ordered group, a pending submission reserves its position immediately,
 * so that keys submitted later cannot overtake it. */
#include "ring/machine/machine_impl.h"

#include <assert.h>

#include "gossip/base/duration.h"
#include "gossip/base/util.h"

/* Debouncing postpones a key by at most this many times the requested delay. */
#define DEBOUNCE_FACTOR_MAX 10

static bool is_done_or_parked(const struct ring_key *key)
{
	return key->state == RING_DONE || key->state == RING_PARKED;
}

static struct ring_again *get_or_create_resubmission(struct ring_key *key)
{
	if (ring_key_again(key) != NULL)
		return key->extra->rare->again;
	struct ring_again *a = xcalloc(1, sizeof(*a));

	a->n_submitted = a->n_noted = 1;
	a->n_served = key->state == RING_DONE;
	if (ring_key_attempt(key) == 1 && !ring_key_is_running(key))
		a->since_us = key->claimed_us;
	extra_rare_of(key)->again = a;
	return a;
}

/* Return the new start time of a key that was due at old_us, and is resubmitted
 * for at_us. The upper bound stops repeated submissions from postponing the key
 * forever. That bound is never earlier than old_us. */
static uint64_t debounced_start_us(const struct machine *k,
				   const struct ring_again *a, uint64_t old_us,
				   uint64_t at_us)
{
	if (at_us & INSTANT_RELATIVE)
		at_us = k->wall_us + (at_us - INSTANT_RELATIVE);
	uint64_t delay_us = at_us - least(at_us, k->wall_us);

	if (delay_us == 0 || delay_us > INSTANT_RELATIVE / DEBOUNCE_FACTOR_MAX)
		return at_us;
	uint64_t bound_us = a->since_us + DEBOUNCE_FACTOR_MAX * delay_us;

	return least(at_us, old_us > bound_us ? old_us : bound_us);
}

/* Store a resubmission of key as pending. again_settle() applies it. */
void again_submit(struct machine *k, struct ring_key *key,
		  const struct entry_op *op)
{
	bool was_pending = ring_key_runs_again(key);
	struct ring_again *a = get_or_create_resubmission(key);
	uint64_t old_us = was_pending ? a->at_us : key_at_us(key);

	assert(k->level >= RING_LEVEL_1_2 && !ring_key_is_once(key));
	if (a->since_us == 0 || is_done_or_parked(key))
		a->since_us = k->wall_us;
	if (op->args.at_us != 0)
		a->at_us = debounced_start_us(k, a, old_us, op->args.at_us);
	if (op->args.priority != 0)
		a->priority = op->args.priority;
	if (k->level >= RING_LEVEL_1_3 && key_is_busy(key))
		a->place = key_group_keeps_order(k, key) ? ++k->token : 0;
	text_replace(&a->note, op->note, op->note_len);
	a->note_len = op->note_len;
	a->is_cancelled = false;
	a->n_submitted++;
}

/* Mark the pending resubmission of key, if any, as cancelled. */
void again_cancel(struct ring_key *key)
{
	if (ring_key_runs_again(key))
		key->extra->rare->again->is_cancelled = true;
}

/* Copy the pending note, priority and start time to key. Returns whether key
 * must be scheduled again, because of its start time or its dependencies. */
static bool apply_pending_submission(struct machine *k, struct ring_key *key)
{
	struct ring_again *a = key->extra->rare->again;
	bool is_timed =
		a->at_us != 0 && (a->at_us > k->wall_us || key_at_us(key) != 0);

	key_set_note(k, key, a->note, a->note_len);
	key->note_us = k->wall_us;
	key_mark_submitted(k, key);
	key->flags &= (uint8_t) ~(RING_FLAG_NOTE_LOST | RING_FLAG_SILENT);
	extra_set_output(key, NULL, 0);
	if (a->priority != 0)
		key->priority = a->priority;
	if (is_timed)
		key->extra->at_us = a->at_us;
	free(a->note);
	*a = (struct ring_again){.n_submitted = a->n_submitted,
				 .n_noted = a->n_submitted,
				 .n_served = a->n_served,
				 .n_failed = a->n_failed,
				 .since_us = a->since_us};
	return is_timed || key->state == RING_BLOCKED ||
	       depend_must_wait(k, key);
}

static void reset_for_new_run(const struct machine *k, struct ring_key *key)
{
	history_add(k, key,
		    &(struct ending){.outcome = RING_OUTCOME_RESUBMITTED,
				     .node = RING_NONE});
	key->flags &= (uint8_t)~RING_FLAG_CANCELLED;
	if (key->state == RING_DONE) {
		key->cause = RING_CAUSE_NONE;
		age_restart(k, key);
	}
	key->place = key->attempts = 0;
	key->reason = RING_SUBMITTED;
}

/* Update the submission counters of key, and apply its pending resubmission
 * unless the key is busy. Returns what the scheduler must do next. */
enum again_step again_settle(struct machine *k, struct ring_key *key)
{
	struct ring_again *a = ring_rare(key->extra)->again;

	if (a == NULL)
		return AGAIN_NOTHING;
	if (key->state == RING_DONE)
		a->n_served = a->n_noted;
	else if (a->n_served == a->n_submitted) /* The done key was retried. */
		a->n_noted = ++a->n_submitted;
	if (ring_key_is_running(key) && !ring_key_runs_again(key))
		a->since_us = 0;
	if (!ring_key_runs_again(key) || key_is_busy(key))
		return AGAIN_NOTHING;
	if (k->level >= RING_LEVEL_1_3 && key->state == RING_PARKED &&
	    key->attempts > 0 && !(key->flags & RING_FLAG_CANCELLED))
		a->n_failed = a->n_noted;
	bool is_cancelled = a->is_cancelled;
	uint64_t place = a->place;
	bool must_wait = apply_pending_submission(k, key);

	if (key->state == RING_DONE ||
	    (key->state == RING_PARKED && !is_cancelled))
		history_restart_count(k, key);
	if (is_cancelled)
		return key->state == RING_PARKED ? AGAIN_STAYS : AGAIN_CANCEL;
	if (is_done_or_parked(key)) {
		reset_for_new_run(k, key);
		key->place = place;
		return AGAIN_ADMIT;
	}
	if (place != 0)
		key->place = least(key->place, place);
	return must_wait ? AGAIN_ADMIT : AGAIN_STAYS;
}
