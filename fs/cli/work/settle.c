/* SPDX-License-Identifier: MIT */
/* What happens to a key after its command has ended: it is finished, given back
 * or parked. This is repeated until the ring has confirmed it. */
#include "fs/cli/work/work_impl.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fs/cli/ctl.h"
#include "gossip/base/util.h"

/* Write the text for the key's attribute user.ring.error. */
static void tell_why(const struct job *job, char out[WORK_ERROR_SIZE])
{
	const char *last = job->line[0] != '\0' ? job->line : job->error;
	int n = snprintf(out, WORK_ERROR_SIZE, "%s", job->why);

	if (last[0] != '\0')
		snprintf(out + n, WORK_ERROR_SIZE - (size_t)n, ": %.*s",
			 WORK_ERROR_SIZE - n - 3, last);
}

/* Return whether this machine could not run the command. That is no failure of
 * the key, because other machines may have the command. The command of `once`
 * is often a shell, which says so with its status. */
static bool cannot_run(const struct work *w, const struct job *job)
{
	if (job->lost)
		return false;
	return job->proc.pid == 0 ||
	       (w->is_bare && (w->status == PROC_NOT_FOUND ||
			       w->status == PROC_NOT_EXECUTABLE));
}

/* Give the key back without a failure. Nobody may come for a key of `once`, so
 * it keeps the reason, if the daemon knows that verb. */
static int decline(const struct work *w, const struct job *job, const char *why)
{
	int rc = -EINVAL;

	if (w->is_once)
		rc = work_do(w->dir, "decline-at", job->token, job->key, why);
	if (rc == -EINVAL)
		rc = work_do(w->dir, "return-at", job->token, job->key, NULL);
	return rc;
}

static int give_back(struct work *w, const struct job *job)
{
	char why[WORK_ERROR_SIZE];
	uint64_t attempts = 0;

	/* If our guarding process was killed, we cannot tell which processes
	 * still have the key's file open. The key is given back when the last
	 * of them ends. */
	if (w->is_alone)
		return 0;
	int rc = job_is_ours(w, job, &attempts);
	if (rc < 0)
		return rc;
	tell_why(job, why);
	bool is_unable = cannot_run(w, job);

	w->cannot_run |= is_unable;
	if (is_unable || (job->was_told && w->is_ending))
		rc = decline(w, job, why);
	else if (w->attempts != 0 && attempts + 1 >= w->attempts)
		rc = work_do(w->dir, "park-at", job->token, job->key, why);
	else
		rc = work_do(w->dir, "give-at", job->token, job->key, why);
	w->n_given += rc == 0;
	if (rc == 0)
		job_say(w, job, job->why,
			work_is_in(w->dir, "parked", job->key)
				? "; parked"
				: "; given back");
	/* The key is held, but cannot be given back yet: try again later. */
	return rc == -ENOENT ? -EAGAIN : rc;
}

/* Handle the result of an attempt to settle the key. Returns whether that is
 * done. */
static bool is_settled(struct work *w, struct job *job, int rc)
{
	if (rc == 0)
		return true;
	if (work_is_gone(rc)) {
		w->gone = true;
		return false;
	}
	const char *what =
		job->finish ? "cannot finish it: " : "cannot give it back: ";
	if (!work_may_pass(rc) || w->hurry) {
		job_say(w, job, what, strerror(-rc));
		w->unsettled = true;
		return true;
	}
	if (job->n_tries++ == 0 && !job->lost && !job->is_adrift)
		job_say(w, job, what, strerror(-rc));
	job->due_ms = boot_ms() + job->wait_ms;
	job->wait_ms = job->wait_ms * 2 < WORK_RETRY_MAX_MS ? job->wait_ms * 2
							    : WORK_RETRY_MAX_MS;
	return false;
}

/* Try to settle the key; to finish it is left to the next round. Returns
 * whether it is settled. */
static bool try_settle(struct work *w, struct job *job)
{
	if (w->gone)
		return !w->waits;
	if (job->is_adrift)
		return is_settled(w, job, -EAGAIN);
	if (job->finish) {
		job->due_ms = 0;
		return false;
	}
	int rc = give_back(w, job);
	return is_settled(w, job, rc == -ENOENT ? 0 : rc); /* others did it */
}

/* Release the key's lock; the key is settled. Keep reading the stderr of
 * descendants that still have it open, or their next write would kill them.
 * Returns whether the job is over. */
static bool let_talk(struct work *w, struct job *job)
{
	if (job->lock >= 0)
		close(job->lock);
	job->lock = -1;
	job->due_ms = 0;
	job->stage = JOB_TALKS;
	job_hear_all(w, job);
	return job->err < 0;
}

/* Do what is due for job. Returns whether the job is over. */
static bool advance(struct work *w, struct job *job, uint64_t now_ms)
{
	bool due = job->due_ms != 0 && now_ms >= job->due_ms;

	switch (job->stage) {
	case JOB_SETTLES:
		return (job->due_ms == 0 || due || w->hurry || w->gone) &&
		       try_settle(w, job) && let_talk(w, job);
	case JOB_RUNS:
	case JOB_STOPS:
	case JOB_FINISHES:
		return false;
	case JOB_TALKS:
		return job->err < 0;
	}
	return false;
}

/* ---- Finishing keys ---- */

/* Add the keys of all successful commands to the next round. */
static void ask_to_finish(struct work *w)
{
	for (struct job *job = w->jobs; job != NULL; job = job->next) {
		if (job->stage != JOB_SETTLES || !job->finish ||
		    job->is_adrift || (job->due_ms != 0 && !w->hurry))
			continue;
		text_printf(&w->round.ask, "%s %llu ",
			    w->keep ? "keep-at" : "finish-at",
			    (unsigned long long)job->token);
		text_add(&w->round.ask, job->key, strlen(job->key) + 1);
		job->stage = JOB_FINISHES;
	}
}

static bool is_finished(struct work *w, struct job *job, int rc)
{
	if (rc == -ENOENT && job->n_tries == 0)
		job_say(w, job,
			"the command succeeded, but this node no longer held "
			"the key",
			"");
	w->n_done += rc == 0;
	return is_settled(w, job, rc == -ENOENT ? 0 : rc);
}

void jobs_hear(struct work *w)
{
	size_t at = 0;

	for (struct job *job = w->jobs; job != NULL; job = job->next) {
		if (job->stage != JOB_FINISHES)
			continue;
		int rc = w->round.rc < 0
				 ? w->round.rc
				 : ctl_next_answer(&w->round.answer, &at);
		job->stage = JOB_SETTLES;
		if (is_finished(w, job, rc))
			let_talk(w, job);
	}
}

void jobs_advance(struct work *w)
{
	uint64_t now_ms = boot_ms();

	for (struct job **at = &w->jobs; *at != NULL;) {
		struct job *job = *at;
		if (!advance(w, job, now_ms)) {
			at = &job->next;
			continue;
		}
		*at = job->next;
		job_destroy(job);
	}
	if (round_is_next(&w->round) && !w->gone)
		ask_to_finish(w);
}

bool jobs_left(const struct work *w)
{
	for (const struct job *job = w->jobs; job != NULL; job = job->next)
		if (job->stage != JOB_TALKS)
			return true;
	return false;
}

uint64_t jobs_due(const struct work *w, uint64_t limit_ms)
{
	for (const struct job *job = w->jobs; job != NULL; job = job->next)
		if (job->due_ms != 0 && job->due_ms < limit_ms)
			limit_ms = job->due_ms;
	return limit_ms;
}

void jobs_finish(struct work *w)
{
	text_finish(&w->left);
	free(w->node);
	while (w->jobs != NULL) {
		struct job *job = w->jobs;
		w->jobs = job->next;
		job_hear_all(w, job);
		job_destroy(job);
	}
}
