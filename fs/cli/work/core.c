/* SPDX-License-Identifier: MIT */
#include "fs/cli/work/core.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "gossip/base/util.h"

#include <utlist.h>
#include <xxhash.h>

#define AGAIN_MS     100  /* between two tries to start, or to take by name */
#define DEFERRED_MS  4000 /* the daemon keeps a reservation for 5 s */
#define SIGNALLED_MS 1000 /* the same signal may still be on its way to us */
#define EXIT_MS	     1000 /* for a command that has ended its own attempt */
#define REST_MS	     5000
#define LONG_LIST    4 /* waiting keys for each slot, to take any ahead */

#define TO(state) (1u << (state))

/* ---- State transitions ---- */

static const unsigned job_may_follow[JOB_N_STATES] = {
	[JOB_NEW] = TO(JOB_TAKES) | TO(JOB_RESERVED),
	[JOB_TAKES] = TO(JOB_RESERVED) | TO(JOB_OVER),
	[JOB_RESERVED] = TO(JOB_STARTS) | TO(JOB_DEFERRED) | TO(JOB_RETURNS) |
			 TO(JOB_OVER),
	[JOB_DEFERRED] = TO(JOB_STARTS) | TO(JOB_RETURNS) | TO(JOB_OVER),
	[JOB_RETURNS] = TO(JOB_OVER),
	[JOB_STARTS] = TO(JOB_RUNS) | TO(JOB_DEFERRED) | TO(JOB_FLUSHES) |
		       TO(JOB_OVER),
	[JOB_RUNS] = TO(JOB_LINGERS) | TO(JOB_STOPS) | TO(JOB_FLUSHES),
	[JOB_LINGERS] = TO(JOB_STOPS) | TO(JOB_FLUSHES),
	[JOB_STOPS] = TO(JOB_FLUSHES),
	[JOB_FLUSHES] = TO(JOB_ENDED),
	/* A new daemon gets the output again. */
	[JOB_ENDED] = TO(JOB_SETTLES) | TO(JOB_FLUSHES) | TO(JOB_OVER),
	[JOB_SETTLES] = TO(JOB_ENDED) | TO(JOB_OVER),
};

static const unsigned pool_may_follow[] = {
	[POOL_WORKS] = TO(POOL_REFUSED) | TO(POOL_WAITS) | TO(POOL_STOPS) |
		       TO(POOL_GONE),
	[POOL_REFUSED] = TO(POOL_WORKS) | TO(POOL_WAITS) | TO(POOL_STOPS) |
			 TO(POOL_GONE),
	[POOL_WAITS] = TO(POOL_WORKS) | TO(POOL_GONE),
	[POOL_STOPS] = TO(POOL_GONE),
	[POOL_GONE] = 0,
};

static void add_wish(struct pool_core *c, struct pool_wish wish)
{
	c->wishes =
		xgrown(c->wishes, c->n_wishes, &c->cap_wishes, sizeof(wish));
	c->wishes[c->n_wishes++] = wish;
}

static void wish(struct pool_core *c, enum pool_wish_kind kind,
		 struct pool_job *job)
{
	add_wish(c, (struct pool_wish){.kind = kind, .job = job});
}

static void say(struct pool_core *c, struct pool_job *job, const char *text,
		int rc)
{
	add_wish(c, (struct pool_wish){POOL_WISH_SAY, job, text, rc});
}

static bool has_slot(enum job_state state)
{
	return state >= JOB_STARTS && state <= JOB_STOPS;
}

static uint64_t hash_of(const struct pool_job *job)
{
	return XXH3_64bits_withSeed(job->key, strlen(job->key),
				    XXH3_64bits(job->life, strlen(job->life)));
}

static size_t n_usable(const struct pool_core *c)
{
	return least(c->n_jobs, c->config.n_slots - places_n_closed(c->places));
}

static void move(struct pool_core *c, struct pool_job *job, enum job_state to)
{
	enum job_state from = job->state;

	assert(job_may_follow[from] & TO(to));
	if (from == JOB_NEW)
		DL_APPEND(c->jobs, job);
	else
		c->n_in[from]--;
	c->n_in[to]++;
	job->state = to;
	c->due_ms = 0;
	c->n_cleared += job->is_suspect && from <= JOB_STOPS && to > JOB_STOPS;
	if (to == JOB_STARTS)
		job->slot = places_take(c->places, hash_of(job), c->now_ms);
	if (has_slot(from) && !has_slot(to)) {
		places_release(c->places, job->slot);
		job->slot = 0;
	}
	if (to == JOB_OVER) {
		/* NOLINTNEXTLINE(clang-analyzer-core.NullDereference) */
		DL_DELETE(c->jobs, job);
		wish(c, POOL_WISH_FORGET, job);
	}
}

static void move_pool(struct pool_core *c, enum pool_state to)
{
	assert(pool_may_follow[c->state] & TO(to));
	c->state = to;
	c->wait_ms = 0;
	c->due_ms = 0;
}

static void urge(struct pool_core *c, enum pool_urge to)
{
	if (to <= c->urge)
		return;
	c->urge = to;
	c->due_ms = 0;
}

/* Return whether at_ms has been reached. If not, schedule a step for that
 * time. */
static bool is_due(struct pool_core *c, uint64_t at_ms)
{
	if (at_ms > c->now_ms)
		c->due_ms = least(c->due_ms, at_ms);
	return at_ms <= c->now_ms;
}

static uint64_t next_wait_ms(uint64_t wait_ms)
{
	return wait_ms == 0 ? POOL_RETRY_MIN_MS
			    : least(2 * wait_ms, POOL_RETRY_MAX_MS);
}

/* ---- Beginning ---- */

bool pool_is_off(const struct pool_core *c)
{
	return c->urge != POOL_GO_ON || !pool_is_served(c) ||
	       c->now_ms < c->rest_ms || c->brake == POOL_SUSPENDED ||
	       c->n_in[JOB_RETURNS] >
		       0; /* no key may pass one that goes back */
}

static bool is_last_attempt(const struct pool_core *c,
			    const struct pool_job *job)
{
	return job->n_failed + 1 >= c->terms.max_attempts;
}

/* Return whether job must wait for another job whose state is between first and
 * JOB_STOPS. */
static bool must_wait(const struct pool_core *c, const struct pool_job *job,
		      enum job_state first)
{
	for (const struct pool_job *j = c->jobs; j != NULL; j = j->next) {
		if (j->state < first || j->state > JOB_STOPS)
			continue;
		if (has_slot(j->state) && strcmp(j->key, job->key) == 0)
			return true;
		if (j->is_suspect && job->is_suspect &&
		    (is_last_attempt(c, j) || is_last_attempt(c, job)))
			return true;
	}
	return false;
}

static void give_up_reserved(struct pool_core *c, struct pool_job *job)
{
	move(c, job, JOB_RETURNS);
	job->due_ms = POOL_NEVER;
	wish(c, POOL_WISH_RETURN, job);
}

static void mind_reserved(struct pool_core *c, struct pool_job *job)
{
	bool is_deferred = job->state == JOB_DEFERRED;
	bool has_room = pool_n_busy(c) < n_usable(c);
	bool is_late =
		is_deferred
			? is_due(c, job->since_ms + DEFERRED_MS)
			: !has_room &&
				  is_due(c, job->since_ms + c->terms.ahead_ms);

	if (is_late || pool_is_off(c)) {
		give_up_reserved(c, job);
	} else if (!has_room || !is_due(c, job->due_ms)) {
		return;
	} else if (!must_wait(c, job, JOB_STARTS)) {
		move(c, job, JOB_STARTS);
		wish(c, POOL_WISH_START, job);
	} else if (!is_deferred) {
		move(c, job, JOB_DEFERRED);
	}
}

static void on_taken(struct pool_core *c, struct pool_job *job)
{
	move(c, job, JOB_RESERVED);
	job->since_ms = c->now_ms;
	if (c->state == POOL_REFUSED)
		move_pool(c, POOL_WORKS);
	if (c->n_in[JOB_RETURNS] > 0) /* it was on its way when that one left */
		give_up_reserved(c, job);
}

/* ---- Ending ---- */

static bool is_by_signal(enum job_end end)
{
	return end == JOB_SIGNALLED || end == JOB_TOLD || end == JOB_NODE_STOPS;
}

static void set_end(struct pool_core *c, struct pool_job *job, enum job_end end)
{
	assert(end != JOB_END_NONE);
	job->end = end;
	c->n_failed += end != JOB_SUCCEEDED && end != JOB_MOVED;
}

static void stop(struct pool_core *c, struct pool_job *job, enum job_end end)
{
	assert(end != JOB_SUCCEEDED);
	if (job->state != JOB_RUNS)
		return;
	set_end(c, job, end);
	move(c, job, JOB_STOPS);
	if (end == JOB_CUT_OFF)
		say(c, job,
		    "this node was cut off, or its daemon hung, or its disk "
		    "stalled; the command was stopped because the lease "
		    "expired ('ringfs mount --lease' or 'ringfs up --outage' "
		    "sets a longer one)",
		    0);
	if (end == JOB_LOST)
		say(c, job, "it is no longer held here; its command is stopped",
		    0);
	wish(c, POOL_WISH_STOP, job);
}

static void stop_all(struct pool_core *c, enum job_end end)
{
	for (struct pool_job *job = c->jobs; job != NULL; job = job->next)
		stop(c, job, end);
}

static void judge_slot(struct pool_core *c, struct pool_job *job)
{
	uint64_t most = least(c->terms.max_attempts,
			      c->config.attempts != 0 ? c->config.attempts
						      : UINT64_MAX);
	const struct blame_failure f = {.now_ms = c->now_ms,
					.ran_ms = c->now_ms - job->since_ms,
					.is_last = job->n_failed + 1 >= most,
					.is_final = most == 1,
					.is_shard = c->terms.is_spread};

	job->last_slot = job->slot;
	if (job->end == JOB_SUCCEEDED)
		places_on_success(c->places, job->slot, hash_of(job));
	else if (job->end == JOB_FAILED || job->end == JOB_LATE)
		job->blame = places_on_failure(c->places, job->slot,
					       hash_of(job), f);
}

/* A signal that is sent to all processes may reach a command before it reaches
 * this worker. So if a signal ended the command, delay the verdict. */
static void flush(struct pool_core *c, struct pool_job *job)
{
	uint64_t wait_ms =
		job->end == JOB_SIGNALLED ? SIGNALLED_MS : POOL_TOLD_MS;

	judge_slot(c, job);
	move(c, job, JOB_FLUSHES);
	job->due_ms = is_by_signal(job->end) && c->urge < POOL_END
			      ? c->now_ms + wait_ms
			      : 0;
	wish(c, POOL_WISH_FLUSH, job);
}

/* This worker has now received the signal for which job's verdict was
 * delayed. */
static void doubt(struct pool_core *c, struct pool_job *job)
{
	if (job->state != JOB_LINGERS)
		return;
	set_end(c, job, JOB_TOLD);
	move(c, job, JOB_STOPS);
	wish(c, POOL_WISH_STOP, job);
}

static void on_started(struct pool_core *c, struct pool_job *job, int rc,
		       enum job_end end)
{
	job->since_ms = c->now_ms;
	if (rc == 0) {
		move(c, job, JOB_RUNS);
		return;
	}
	set_end(c, job, end == JOB_FORBIDDEN ? end : JOB_UNABLE);
	flush(c, job);
}

static void on_exited(struct pool_core *c, struct pool_job *job,
		      enum job_end end)
{
	assert(job->state == JOB_RUNS || job->state == JOB_STOPS);
	c->ended_ms = c->now_ms;
	c->took_ms = c->now_ms - job->since_ms;
	if (job->is_told && end != JOB_SIGNALLED)
		end = JOB_TOLD;
	if (end != JOB_SUCCEEDED) {
		stop(c, job, end); /* what it has left behind */
	} else if (job->state == JOB_RUNS && c->terms.is_spread) {
		/* Its slot is idle meanwhile, so not for long after a short run. */
		set_end(c, job, end);
		move(c, job, JOB_LINGERS);
		job->due_ms = c->now_ms + least(POOL_TOLD_MS, c->took_ms / 4);
	} else if (job->state == JOB_RUNS) {
		set_end(c, job, end);
		flush(c, job);
	}
}

static void on_lost(struct pool_core *c, struct pool_job *job)
{
	job->is_adrift = false;
	c->due_ms = 0;
	if (job->state < JOB_RUNS)
		move(c, job, JOB_OVER);
	else
		stop(c, job, JOB_LOST);
}

/* The mv or rm that has ended the attempt may not even have returned yet. */
static void on_self_ended(struct pool_core *c, struct pool_job *job)
{
	job->is_self_ended = true;
	if (job->state != JOB_RUNS) {
		on_lost(c, job);
		return;
	}
	job->due_ms = c->now_ms + EXIT_MS;
	c->due_ms = 0;
}

/* Keep the key until its command has exited, so that the next attempt cannot
 * overlap with this one. */
static void on_released(struct pool_core *c, struct pool_job *job,
			enum job_end end)
{
	if (job->state == JOB_RESERVED || job->state == JOB_DEFERRED)
		give_up_reserved(c, job);
	else
		stop(c, job, end);
}

/* ---- Settling ---- */

static enum job_verdict verdict_of(const struct pool_core *c,
				   const struct pool_job *job)
{
	if (job->end == JOB_SUCCEEDED)
		return JOB_FINISH;
	if (job->end == JOB_FORBIDDEN)
		return JOB_PARK;
	if (job->end == JOB_UNABLE)
		return c->config.keeps_reasons ? JOB_DECLINE : JOB_RETURN;
	if ((job->end == JOB_MOVED || job->end == JOB_CANCELLED) &&
	    !job->has_stayed)
		return JOB_LET;
	enum job_verdict excused =
		c->config.keeps_stops ? JOB_DECLINE : JOB_RETURN;
	uint64_t n_failed = job->n_failed + (job->is_counted ? 0 : 1);

	if (job->has_stayed || (is_by_signal(job->end) && c->urge >= POOL_END))
		return excused;
	if (c->config.attempts != 0 && n_failed >= c->config.attempts)
		return JOB_PARK;
	return job->is_counted ? excused : JOB_GIVE;
}

/* Reporting the verdict failed with rc. Try again later if that can help. */
static void retry(struct pool_core *c, struct pool_job *job, int rc,
		  bool is_quiet)
{
	bool gives_up = !pool_may_pass(rc) || c->urge >= POOL_HURRY;

	if (gives_up || (!is_quiet && job->n_tries == 0 &&
			 job->end != JOB_LOST && job->end != JOB_CUT_OFF))
		say(c, job,
		    job->end == JOB_SUCCEEDED ? "cannot finish it: "
					      : "cannot give it back: ",
		    rc);
	job->n_tries++;
	job->wait_ms = next_wait_ms(job->wait_ms);
	job->due_ms = c->now_ms + job->wait_ms;
	c->n_unsettled += gives_up;
	if (gives_up || job->state != JOB_ENDED)
		move(c, job, gives_up ? JOB_OVER : JOB_ENDED);
}

static void mind_ended(struct pool_core *c, struct pool_job *job)
{
	bool hurries = c->urge >= POOL_HURRY;

	if (c->state == POOL_WAITS ||
	    (job->is_adrift && !hurries && c->state != POOL_GONE))
		return;
	/* An orphan cannot tell which processes still have the key's file open.
	 * The key is given back when the last of them ends. */
	if (c->state == POOL_GONE ||
	    (c->urge == POOL_ORPHAN && job->end != JOB_SUCCEEDED)) {
		move(c, job, JOB_OVER);
	} else if (job->is_adrift) {
		retry(c, job, -EAGAIN, false);
	} else if (hurries || (c->urge >= POOL_END && job->n_tries == 0) ||
		   is_due(c, job->due_ms)) {
		job->verdict = verdict_of(c, job);
		if (job->end == JOB_UNABLE && c->config.is_patient)
			pool_rest(c);
		else if (job->end == JOB_UNABLE)
			urge(c, POOL_DRAIN);
		move(c, job, JOB_SETTLES);
		wish(c, POOL_WISH_SETTLE, job);
	}
}

static void on_confirmed(struct pool_core *c, struct pool_job *job,
			 bool is_parked)
{
	if (job->verdict == JOB_FINISH) {
		c->n_done++;
	} else {
		c->n_given += job->verdict != JOB_LET || is_parked;
		wish(c, is_parked ? POOL_WISH_PARKED : POOL_WISH_GIVEN, job);
	}
	if (is_parked)
		places_forget(c->places, hash_of(job));
	if (c->config.is_single && c->n_done + c->n_given > 0)
		urge(c, POOL_DRAIN);
	move(c, job, JOB_OVER);
}

/* After POOL_ON_UNSURE, the answer may come for a job that is ENDED again. */
static void on_settled(struct pool_core *c, struct pool_job *job, int rc,
		       bool is_parked)
{
	if (job->state == JOB_RETURNS && pool_may_pass(rc)) {
		job->due_ms = c->now_ms + POOL_RETRY_MIN_MS;
		c->due_ms = 0;
	} else if (job->state == JOB_RETURNS) {
		move(c, job, JOB_OVER);
	} else if (job->state != JOB_SETTLES &&
		   (job->state != JOB_ENDED || job->n_tries == 0)) {
		return;
	} else if (rc == 0) {
		on_confirmed(c, job, is_parked);
	} else if (job->verdict == JOB_LET && job->state == JOB_SETTLES) {
		job->has_stayed = true;
		move(c, job, JOB_ENDED);
	} else if (rc == -ENOENT) { /* somebody else has settled it */
		if (job->verdict == JOB_FINISH && job->n_tries == 0 &&
		    !job->is_self_ended)
			say(c, job,
			    "the command succeeded, but this node no longer "
			    "held "
			    "the key",
			    0);
		move(c, job, JOB_OVER);
	} else {
		retry(c, job, rc, false);
	}
}

static void on_unsure(struct pool_core *c, int rc)
{
	for (struct pool_job *job = c->jobs, *next = NULL; job; job = next) {
		next = job->next;
		if (job->state == JOB_SETTLES)
			retry(c, job, rc, true);
		else if (job->state == JOB_RETURNS)
			on_settled(c, job, rc, false);
	}
}

/* ---- The pool and its daemon ---- */

static void on_urged(struct pool_core *c, enum pool_urge to)
{
	urge(c, to);
	if (to == POOL_END || to == POOL_HURRY)
		for (struct pool_job *job = c->jobs; job; job = job->next)
			doubt(c, job);
	/* The commands of shards would never end by themselves. */
	if (to >= POOL_HURRY || (to == POOL_END && c->terms.is_spread))
		stop_all(c, JOB_TOLD);
}

static void on_refused(struct pool_core *c, int rc)
{
	if (c->state == POOL_WORKS)
		move_pool(c, POOL_REFUSED);
	c->wait_ms = pool_may_pass(rc) ? next_wait_ms(c->wait_ms)
				       : POOL_RETRY_MAX_MS;
	pool_look_in(c, c->wait_ms);
}

static void give_up(struct pool_core *c, enum pool_state to, const char *why)
{
	if (c->state != POOL_STOPS)
		say(c, NULL, why, 0);
	move_pool(c, to);
	urge(c, POOL_END);
	stop_all(c, JOB_NODE_STOPS);
}

/* The daemon is gone. Wait for a restart, but leave enough of the restart grace
 * to stop the commands before their keys are reassigned. */
static void on_gone(struct pool_core *c)
{
	const struct pool_terms *t = &c->terms;

	for (struct pool_job *job = c->jobs, *next = NULL; job; job = next) {
		next = job->next;
		job->is_adrift = !job->is_self_ended;
		if (job->state < JOB_RUNS) {
			move(c, job, JOB_OVER);
		} else if (job->state == JOB_SETTLES) {
			job->n_tries++;
			move(c, job, JOB_ENDED);
		}
	}
	if (t->grace_ms == 0 || c->urge >= POOL_HURRY ||
	    c->state == POOL_STOPS) {
		give_up(c, POOL_GONE,
			"it was unmounted, or its daemon is dead");
		return;
	}
	move_pool(c, POOL_WAITS);
	c->until_ms =
		c->now_ms + t->grace_ms - least(t->stop_ms, t->grace_ms / 2);
}

static void on_served(struct pool_core *c)
{
	assert(c->state == POOL_WAITS);
	move_pool(c, POOL_WORKS);
	for (struct pool_job *job = c->jobs; job != NULL; job = job->next)
		job->adrift_ms = c->now_ms + c->terms.rejoin_ms;
}

/* If the key's number of failures has changed, the ring has already dealt with this
 * attempt, usually by declaring the node dead. It must not be counted twice. */
static void on_retaken(struct pool_core *c, struct pool_job *job,
		       uint64_t n_failed)
{
	assert(job->is_adrift);
	if (job->end != JOB_END_NONE && n_failed != job->n_failed)
		job->is_counted = true;
	job->n_failed = n_failed;
	job->is_adrift = false;
	if (job->state != JOB_ENDED)
		return;
	move(c, job, JOB_FLUSHES);
	job->due_ms = 0;
}

/* The command of job kept running without a daemon. Try to take its key again
 * from the restarted daemon, for as long as that reserves it. The deadline of the
 * command itself is the watchdog's. */
static void mind_adrift(struct pool_core *c, struct pool_job *job)
{
	if (!is_due(c, job->retake_ms))
		return;
	job->retake_ms = c->now_ms + AGAIN_MS;
	is_due(c, job->retake_ms);
	wish(c, POOL_WISH_RETAKE, job);
}

static void mind_places(struct pool_core *c)
{
	bool is_barred = false;
	unsigned slot = 0;

	is_due(c, places_step(c->places, c->now_ms));
	while ((slot = places_next_change(c->places, &is_barred)) != 0)
		add_wish(c, (struct pool_wish){
				    .kind = is_barred ? POOL_WISH_BARRED
						      : POOL_WISH_UNBARRED,
				    .text = c->config.values[slot - 1]});
}

/* ---- For the driver ---- */

void pool_core_init(struct pool_core *c, const struct pool_config *config,
		    uint64_t now_ms)
{
	assert(config->n_slots > 0);
	*c = (struct pool_core){
		.config = *config,
		.n_jobs = config->n_slots,
		.terms.max_attempts = UINT64_MAX,
		.places = places_create(config->n_slots, config->values),
		.now_ms = now_ms,
		.look_ms = now_ms + config->look_ms};
}

void pool_core_finish(struct pool_core *c)
{
	places_destroy(c->places);
	free(c->wishes);
}

void pool_adjust(struct pool_core *c, unsigned n_jobs, unsigned attempts,
		 bool is_wary)
{
	assert(n_jobs > 0);
	c->n_jobs = n_jobs;
	c->config.attempts = attempts;
	c->config.is_wary = is_wary;
}

void pool_hear(struct pool_core *c, uint64_t now_ms, struct pool_event e)
{
	struct pool_job *job = e.job;

	assert((job != NULL) == (e.kind < POOL_ON_URGED));
	c->now_ms = now_ms;
	switch (e.kind) {
	case POOL_ON_TAKING:
		move(c, job, JOB_TAKES);
		break;
	case POOL_ON_TAKEN:
		on_taken(c, job);
		break;
	case POOL_ON_RETAKEN:
		on_retaken(c, job, e.n_failed);
		break;
	case POOL_ON_RESERVED:
		job->adrift_ms = now_ms + c->terms.rejoin_ms;
		break;
	case POOL_ON_UNRESERVED:
		if (now_ms >= job->adrift_ms)
			on_lost(c, job);
		break;
	case POOL_ON_LOST:
		on_lost(c, job);
		break;
	case POOL_ON_SELF_ENDED:
		on_self_ended(c, job);
		break;
	case POOL_ON_RELEASED:
		on_released(c, job, e.end);
		break;
	case POOL_ON_SETTLED:
		on_settled(c, job, e.rc, e.is_parked);
		break;
	case POOL_ON_STARTED:
		on_started(c, job, e.rc, e.end);
		break;
	case POOL_ON_DEFERRED:
		move(c, job, JOB_DEFERRED);
		job->due_ms = now_ms + AGAIN_MS;
		break;
	case POOL_ON_TOLD:
		job->is_told = true;
		doubt(c, job);
		break;
	case POOL_ON_INTERRUPTED:
		stop(c, job, e.end);
		break;
	case POOL_ON_EXITED:
		on_exited(c, job, e.end);
		break;
	case POOL_ON_STOPPED:
		assert(job->state == JOB_STOPS);
		flush(c, job);
		break;
	case POOL_ON_FLUSHED:
		move(c, job, JOB_ENDED);
		break;
	case POOL_ON_URGED:
		on_urged(c, e.urge);
		break;
	case POOL_ON_REFUSED:
		on_refused(c, e.rc);
		break;
	case POOL_ON_UNSURE:
		on_unsure(c, e.rc);
		break;
	case POOL_ON_DENIED:
		give_up(c, POOL_STOPS,
			"you may no longer take keys of this queue");
		break;
	case POOL_ON_STOPPING:
		if (c->state != POOL_STOPS)
			give_up(c, POOL_STOPS, "its daemon stops");
		break;
	case POOL_ON_GONE:
		on_gone(c);
		break;
	case POOL_ON_SERVED:
		on_served(c);
		break;
	}
}

void pool_step(struct pool_core *c, uint64_t now_ms, enum pool_brake brake)
{
	assert(c->n_wishes == 0);
	c->now_ms = now_ms;
	c->brake = brake;
	c->due_ms = POOL_NEVER;
	if (c->state == POOL_WAITS && is_due(c, c->until_ms))
		give_up(c, POOL_GONE,
			"its daemon exited, and was not restarted in time");
	mind_places(c);
	/* Verdicts come first: one of them may make the pool rest. */
	for (struct pool_job *job = c->jobs, *next = NULL; job; job = next) {
		next = job->next;
		if (job->is_adrift && pool_is_served(c))
			mind_adrift(c, job);
		if (job->state == JOB_RUNS && job->is_self_ended &&
		    is_due(c, job->due_ms))
			on_lost(c, job);
		if (job->state == JOB_LINGERS && is_due(c, job->due_ms))
			flush(c, job);
		if (job->state == JOB_FLUSHES &&
		    (c->urge >= POOL_HURRY || c->state == POOL_GONE))
			move(c, job, JOB_ENDED);
		if (job->state == JOB_ENDED)
			mind_ended(c, job);
	}
	for (struct pool_job *job = c->jobs; job != NULL; job = job->next) {
		if (job->state == JOB_RESERVED || job->state == JOB_DEFERRED) {
			mind_reserved(c, job);
		} else if (job->state == JOB_RETURNS &&
			   is_due(c, job->due_ms)) {
			job->due_ms = POOL_NEVER;
			wish(c, POOL_WISH_RETURN, job);
		}
	}
	if (is_due(c, c->look_ms)) {
		c->look_ms = POOL_NEVER;
		pool_look_in(c, c->config.look_ms);
		wish(c, POOL_WISH_LOOK, NULL);
	}
	is_due(c, c->rest_ms);
}

bool pool_next_wish(struct pool_core *c, struct pool_wish *out)
{
	if (c->n_granted == c->n_wishes) {
		c->n_granted = c->n_wishes = 0;
		return false;
	}
	*out = c->wishes[c->n_granted++];
	return true;
}

void pool_look_in(struct pool_core *c, uint64_t ms)
{
	c->look_ms = least(c->look_ms, c->now_ms + ms);
	c->due_ms = least(c->due_ms, c->look_ms);
}

void pool_rest(struct pool_core *c)
{
	c->rest_ms = c->now_ms + REST_MS;
	c->due_ms = 0;
}

size_t pool_room(const struct pool_core *c)
{
	size_t n_slots = n_usable(c);
	size_t most = n_slots * (1 + pool_depth(c));
	size_t n_deferred = c->n_in[JOB_DEFERRED];
	size_t n = pool_n_busy(c) + c->n_in[JOB_TAKES] + c->n_in[JOB_RESERVED] +
		   n_deferred - least(n_deferred, n_slots);

	if (c->config.is_wary)
		n += c->n_in[JOB_FLUSHES] + c->n_in[JOB_ENDED];
	if (pool_is_off(c) || c->brake != POOL_FREE)
		return 0;
	return most - least(most, n);
}

size_t pool_depth(const struct pool_core *c)
{
	const struct pool_terms *t = &c->terms;

	if (pool_is_off(c) || c->config.is_wary || c->brake != POOL_FREE ||
	    c->now_ms >= c->ended_ms + t->short_ms ||
	    t->n_waiting < LONG_LIST * (size_t)c->n_jobs)
		return 0;
	return least(t->n_ahead / c->n_jobs, t->short_ms / (c->took_ms + 1));
}

size_t pool_n_busy(const struct pool_core *c)
{
	return c->n_in[JOB_STARTS] + c->n_in[JOB_RUNS] + c->n_in[JOB_LINGERS] +
	       c->n_in[JOB_STOPS];
}

bool pool_would_defer(const struct pool_core *c, const struct pool_job *job)
{
	return job->is_suspect && must_wait(c, job, JOB_TAKES);
}

struct pool_job *pool_job_with(const struct pool_core *c, uint64_t token)
{
	struct pool_job *job = c->jobs;

	while (job != NULL && job->token != token)
		job = job->next;
	return job;
}

struct pool_job *pool_job_adrift(const struct pool_core *c, const char *key)
{
	struct pool_job *job = c->jobs;

	while (job != NULL && (!job->is_adrift || strcmp(job->key, key) != 0))
		job = job->next;
	return job;
}

struct pool_job *pool_job_of_life(struct pool_core *c,
				  const struct pool_job *taken)
{
	struct pool_job *job = pool_job_adrift(c, taken->key);

	if (job == NULL || strcmp(job->life, taken->life) == 0)
		return job;
	on_lost(c, job);
	return NULL;
}

/* Do not wait for keys that are being returned: closing the pool returns
 * them. */
bool pool_is_over(const struct pool_core *c)
{
	for (enum job_state s = JOB_TAKES; s < JOB_OVER; s++)
		if (s != JOB_RETURNS && c->n_in[s] > 0)
			return false;
	return c->urge != POOL_GO_ON;
}

bool pool_is_served(const struct pool_core *c)
{
	return c->state != POOL_WAITS && c->state != POOL_GONE;
}

bool pool_may_pass(int rc)
{
	return rc == -EROFS || rc == -EAGAIN || rc == -ETIMEDOUT ||
	       rc == -ENOSPC || rc == -EINTR;
}
