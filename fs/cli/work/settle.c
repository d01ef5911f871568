/* SPDX-License-Identifier: MIT */
/* Settles the key of a job whose command has ended: the key is finished, given
 * back or parked. This is repeated until the ring has confirmed it. */
#include "fs/cli/work/work_impl.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>

#include "fs/cli/cli.h"
#include "fs/cli/ctl.h"
#include "fs/ctl/record.h"
#include "gossip/base/util.h"

/* ---- The verdict ---- */

/* Copy the end of the command's stderr to out, without its NULs. */
static void copy_tail(const struct job *job, char out[CAPTURE_TAIL_BYTES + 1])
{
	size_t len = 0;
	const char *tail =
		job->capture != NULL ? capture_tail(job->capture, &len) : "";

	for (size_t i = 0; i < len; i++)
		if (tail[i] != '\0')
			*out++ = tail[i];
	*out = '\0';
}

/* Write the text for the key's attribute user.ring.error: with the last line of
 * stderr that is not empty. */
static void tell_why(const struct job *job, char out[WORK_ERROR_SIZE])
{
	char tail[CAPTURE_TAIL_BYTES + 1];

	copy_tail(job, tail);
	for (size_t len = strlen(tail); len > 0 && tail[len - 1] == '\n'; len--)
		tail[len - 1] = '\0';
	const char *end = strrchr(tail, '\n'),
		   *last = end != NULL ? end + 1 : tail;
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

/* Return the verb of ctl that settles the job's key. Nobody may come for a key
 * of `once`, so it keeps the reason even if it has not failed. In a queue, the
 * history keeps each command that was stopped. */
static const char *verdict_of(struct work *w, const struct job *job)
{
	if (job->finish)
		return w->keep ? "keep" : "finish";
	if (job->lets_go)
		return "let";
	bool is_unable = cannot_run(w, job);

	w->cannot_run |= is_unable;
	if (is_unable || job->has_stayed || (job->was_told && w->is_ending))
		return w->is_once || ((w->has_session || w->keeps_output) &&
				      !is_unable)
			       ? "decline"
			       : "return";
	return w->attempts != 0 && job->n_failed + 1 >= w->attempts ? "park"
								    : "give";
}

/* Add the record that settles the job's key, with what its history keeps. */
static void add_verdict(struct text *out, const struct job *job,
			const char *word)
{
	int status = job->proc.status;
	char tail[CAPTURE_TAIL_BYTES + 1];
	char why[WORK_ERROR_SIZE];

	text_puts(out, word);
	record_add_string(out, "key", job->key);
	record_add_number(out, "token", job->token);
	if (!job->finish && !job->lets_go && strcmp(word, "return") != 0) {
		tell_why(job, why);
		record_add_string(out, "why", why);
		record_add_number(out, "outcome",
				  job->is_late ? RING_OUTCOME_TIMEOUT
					       : RING_OUTCOME_FAILED);
		snprintf(why, sizeof(why), "%d",
			 WIFEXITED(status) ? WEXITSTATUS(status)
					   : -WTERMSIG(status));
		record_add_string(out, "status", why);
		copy_tail(job, tail);
		record_add_string(out, "stderr", tail);
	}
	text_puts(out, "\n");
}

/* Apply word in the words of ctl that have no place for the history. */
static int tell_plainly(const struct work *w, const struct job *job,
			const char *word)
{
	char *verb = xasprintf("%s-at", word);
	char why[WORK_ERROR_SIZE];
	int rc = -EINVAL;

	tell_why(job, why);
	if (strcmp(word, "return") != 0)
		rc = work_do(w->keys_dir, verb, job->token, job->key, why);
	if (rc == -EINVAL)
		rc = work_do(w->keys_dir, "return-at", job->token, job->key,
			     NULL);
	free(verb);
	return rc;
}

/* A key loses its time when it starts, so its command has set this one. */
static bool is_postponed(const struct work *w, const struct job *job)
{
	char *path = work_path(w->keys_dir, "keys", job->key);
	struct text at = {0};
	int rc = cli_read_xattr(-1, path, "at", &at);

	free(path);
	text_finish(&at);
	return rc == 0;
}

static void say_given(struct work *w, const struct job *job, bool is_parked)
{
	w->n_given += !job->lets_go || is_parked;
	if (!is_parked && !job->lets_go && is_postponed(w, job))
		job_say(w, job, "postponed by its command", "");
	else
		job_say(w, job, job->why,
			is_parked      ? "; parked"
			: job->lets_go ? "; handed over"
				       : "; given back");
}

static int give_back(struct work *w, struct job *job)
{
	struct text record = {0};
	int rc = job_is_ours(w, job, &job->n_failed);

	if (rc < 0)
		return rc;
	const char *word = verdict_of(w, job);

	add_verdict(&record, job, word);
	rc = ctl_tell(w->keys_dir, &record);
	if (rc == -EINVAL) /* the daemon is older */
		rc = tell_plainly(w, job, word);
	text_finish(&record);
	if (rc == 0)
		say_given(w, job, work_is_in(w->keys_dir, "parked", job->key));
	/* The key is held, but cannot be given back yet: try again later. */
	return rc == -ENOENT ? -EAGAIN : rc;
}

/* ---- Trying until it is confirmed ---- */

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

/* Return whether rc may mean that the key has left release/ again. It is then
 * given back in another way, and has not failed. */
static bool has_stayed(struct job *job, int rc)
{
	if (!job->lets_go || rc == 0 || work_is_gone(rc))
		return false;
	job->lets_go = false;
	job->has_stayed = true;
	return true;
}

/* Whoever sees the result of a command finds its output, too. */
static bool is_stored(const struct work *w, const struct job *job)
{
	return job->capture == NULL || capture_is_stored(job->capture) ||
	       w->hurry;
}

/* Try to settle the key; to finish it is left to the next round. Returns
 * whether it is settled. */
static bool try_settle(struct work *w, struct job *job)
{
	if (w->gone)
		return !w->waits;
	if (job->is_adrift)
		return is_settled(w, job, -EAGAIN);
	if (!is_stored(w, job)) {
		job->due_ms = 0;
		return false;
	}
	/* If our guarding process was killed, we cannot tell which processes
	 * still have the key's file open. The key is given back when the last
	 * of them ends. */
	if (w->is_alone && !job->finish)
		return true;
	if (w->has_session) {
		add_verdict(&w->session.out, job, verdict_of(w, job));
		job->stage = JOB_FINISHES;
	}
	if (job->finish || w->has_session) {
		job->due_ms = 0;
		return false;
	}
	int rc = give_back(w, job);

	if (has_stayed(job, rc))
		rc = give_back(w, job);
	return is_settled(w, job, rc == -ENOENT ? 0 : rc); /* others did it */
}

/* Do what is due for job. Returns whether the job is over. */
static bool advance(struct work *w, struct job *job, uint64_t now_ms)
{
	bool due = job->due_ms != 0 && now_ms >= job->due_ms;

	switch (job->stage) {
	case JOB_SETTLES:
		return (job->due_ms == 0 || due || w->hurry || w->gone) &&
		       try_settle(w, job);
	case JOB_RUNS:
	case JOB_STOPS:
	case JOB_FINISHES:
		return false;
	case JOB_SETTLED:
		return true;
	}
	return false;
}

/* ---- Finishing keys ---- */

/* Add the keys of all successful commands to the next round. */
static void ask_to_finish(struct work *w)
{
	for (struct job *job = w->jobs; job != NULL; job = job->next) {
		if (job->stage != JOB_SETTLES || !job->finish ||
		    !is_stored(w, job) || job->is_adrift ||
		    (job->due_ms != 0 && !w->hurry))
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
			job->stage = JOB_SETTLED;
	}
}

bool jobs_confirm(struct work *w, uint64_t token, int rc, bool is_parked)
{
	struct job *job = job_with(w, token);

	if (job == NULL || job->stage != JOB_FINISHES)
		return false;
	job->stage = JOB_SETTLES;
	if (has_stayed(job, rc))
		return true;
	if (rc == 0 && !job->finish)
		say_given(w, job, is_parked);
	if (job->finish ? is_finished(w, job, rc)
			: is_settled(w, job, rc == -ENOENT ? 0 : rc))
		job->stage = JOB_SETTLED;
	return true;
}

void jobs_unconfirmed(struct work *w)
{
	for (struct job *job = w->jobs; job != NULL; job = job->next) {
		if (job->stage != JOB_FINISHES)
			continue;
		job->stage = JOB_SETTLES;
		job->n_tries++;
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
	if (round_is_next(&w->round) && !w->gone && !w->has_session)
		ask_to_finish(w);
}

bool jobs_left(const struct work *w)
{
	for (const struct job *job = w->jobs; job != NULL; job = job->next)
		if (job->stage != JOB_SETTLED)
			return true;
	return false;
}

uint64_t jobs_due(const struct work *w, uint64_t limit_ms)
{
	for (const struct job *job = w->jobs; job != NULL; job = job->next)
		if (job->due_ms != 0 && job->due_ms < limit_ms)
			limit_ms = job->due_ms;
		else if (job->stage == JOB_SETTLES && job->due_ms == 0 &&
			 job->proc.pid == 0 && !w->gone && !job->is_adrift &&
			 is_stored(w, job))
			limit_ms = 0; /* it could not be started */
	return limit_ms;
}
