/* SPDX-License-Identifier: MIT */
/* Producers that submit keys again, and the check of the promise to them: each
 * submission is followed by a run that has its note, or a newer one. At each change
 * of such a key:
 *
 * - the first attempt after a submission has the note of the newest one;
 * - it is not parked before that attempt, unless it was given up;
 * - it does not succeed before a command has begun with that note;
 * - while it runs, only its worker changes its note.
 *
 * A note is a number, which is far from the checkpoints of the others. */
#include <stdlib.h>
#include <string.h>

#include "tests/sim/queue/queue.h"

#define NOTE_STEP 1000
#define KEEP_S	  86400
#define RECENT	  40

struct resubmission {
	struct ring_request req;
	struct ring_op op;
	struct job *job;
	char note[12];
};

static struct {
	uint32_t last_note;
	unsigned long n_by_state[RING_BLOCKED + 1], n_followed;
} again;

uint32_t note_number_of(const char *note, size_t len)
{
	uint32_t number = 0;

	for (size_t i = 0; i < len; i++)
		number = 10 * number + (uint32_t)(note[i] - '0');
	return number;
}

/* ---- Producers ---- */

static void on_answer(struct ring_request *req)
{
	struct resubmission *r = req->data;

	if (r->job != NULL && req->rc == 0)
		r->job->again.n_unanswered--;
	free(r);
}

static void ask(struct node *n, struct resubmission *r)
{
	r->op.as_owner = true;
	r->req = (struct ring_request){
		.ops = &r->op, .n_ops = 1, .cb = on_answer, .data = r};
	model_ask(n, &r->req);
}

static struct job *draw_job(uint32_t queue)
{
	bool must_run = one_in(2);
	size_t n = jobs_count();

	for (int tries = 0; n > 0 && tries < RECENT; tries++) {
		struct job *job =
			job_numbered(n - 1 - below(n < RECENT ? n : RECENT));

		if (job->queue == queue && job->is_acknowledged &&
		    !job->is_over && !job->again.is_closed &&
		    (!must_run || job->state == RING_HELD ||
		     job->is_restarting))
			return job;
	}
	return NULL;
}

/* The model knows one life of each name. So done keys are kept in q, and a key is
 * not finished while a submission may be under way: see again_on_ask(). */
void again_act(struct node *n, const struct ring_queue *q)
{
	struct job *job = draw_job(q->id);

	if (job == NULL)
		return;
	struct resubmission *r = xcalloc(1, sizeof(*r));

	if (q->policy[RING_POLICY_KEEP] != KEEP_S) {
		r->op = (struct ring_op){.type = RING_SET_POLICY,
					 .name = "",
					 .id = RING_POLICY_KEEP,
					 .token = KEEP_S,
					 .args.queue = q->id};
		ask(n, r);
		return;
	}
	again.last_note += NOTE_STEP;
	r->job = job;
	r->op = (struct ring_op){
		.type = RING_SUBMIT,
		.name = job->name,
		.note = r->note,
		.note_len = (uint32_t)snprintf(r->note, sizeof(r->note), "%u",
					       again.last_note),
		.args = {.queue = q->id, .is_complete = 1, .is_again = 1}};
	if (one_in(8))
		r->op.args.at_us = true_wall_us() + below(SECOND);
	job->again.n_unanswered++;
	ask(n, r);
}

void again_on_ask(const struct node *n, struct ring_op *op)
{
	if (op->type != RING_FINISH && !op->args.is_again)
		return;
	struct job *job = job_named(op->name);
	const struct ring_key *key = ring_find_id(n->ring, job->id);
	bool runs = key != NULL && ring_key_is_running(key);

	if (op->args.is_again) {
		if (world.planted == PLANTED_MISSED && runs)
			op->args.is_complete = 0;
	} else if (job->again.n_unanswered == 0) {
		job->again.is_closed = true;
	} else if (runs) {
		op->type = RING_KEEP;
	} else {
		op->token = UINT64_MAX;
	}
}

/* ---- Checks ---- */

void again_on_request(const struct intent *intent)
{
	struct job_again *a = &intent->job->again;

	if (!intent->args.is_again)
		return;
	again.n_by_state[intent->job->state]++;
	a->n_submitted++;
	a->newest = intent->note;
	a->needs_attempt = a->needs_command = true;
	a->is_debounced |= intent->args.at_us != 0;
}

void again_on_command(struct job *job, uint32_t note)
{
	if (note == job->again.newest)
		job->again.needs_command = false;
}

static bool is_asked(const struct intent *intent, const struct job *job,
		     enum ring_op_type type)
{
	return intent != NULL && intent->job == job && intent->type == type;
}

static void on_attempt(struct job *job, uint32_t note)
{
	struct job_again *a = &job->again;

	if (a->needs_attempt && note != a->newest)
		broken("%s starts with the note %u, and the newest is %u",
		       job->name, note, a->newest);
	a->needs_attempt = false;
	a->n_started = a->n_submitted;
}

/* The attempt has ended, and the key may wait at once for the next one. */
static void on_end(struct job *job, const struct ring_key *key, bool ends,
		   bool has_succeeded)
{
	if (has_succeeded)
		job->again.n_served = job->again.n_started;
	if (ends || job->again.n_submitted == job->again.n_started)
		return;
	job->again.has_failed |= !has_succeeded;
	again.n_followed += has_succeeded;
	job->n_successes += has_succeeded;
	job->keeps_place = key->place != 0 && key->place != key->token;
}

void again_on_key(struct job *job, const struct ring_key *key, bool is_removed,
		  const struct intent *intent)
{
	struct job_again *a = &job->again;
	uint32_t note = note_number_of(key->note, key->note_len);
	bool ran = job->state == RING_HELD || job->state == RING_RELEASING;
	bool runs = !is_removed && ring_key_is_running(key);
	bool ends = is_removed || key->state == RING_DONE;
	bool may_be_stuck = job->after.n > 0 || job->after_queue != 0;

	/* The intent names only the first key of a request. */
	if ((intent != NULL && intent->type == RING_CANCEL) ||
	    (is_removed && !ran))
		a->needs_attempt = a->needs_command = false;
	if (ran && runs && note != a->note && !is_asked(intent, job, RING_NOTE))
		broken("%s runs, and its note is replaced", job->name);
	if (runs && !ran &&
	    !(job->is_restarting && is_asked(intent, job, RING_TAKE)))
		on_attempt(job, note);
	if (ran && !runs)
		on_end(job, key, ends,
		       is_asked(intent, job, RING_KEEP) ||
			       is_asked(intent, job, RING_FINISH));
	if (ends ? a->needs_command
		 : key->state == RING_PARKED && a->needs_attempt &&
			    !may_be_stuck)
		broken("%s ends, and no run has had the note %u", job->name,
		       a->newest);
	job->is_due |= a->is_debounced; /* tests/unit/machine checks its time */
	a->note = note;
}

void again_print(void)
{
	const unsigned long *n = again.n_by_state;

	printf("# submitted again: %lu waiting, %lu running, %lu done, %lu "
	       "parked; %lu successes were followed\n",
	       n[RING_OFFERED] + n[RING_DELAYED] + n[RING_BLOCKED],
	       n[RING_HELD] + n[RING_RELEASING], n[RING_DONE], n[RING_PARKED],
	       again.n_followed);
}

void again_finish(void)
{
	memset(&again, 0, sizeof(again));
}
