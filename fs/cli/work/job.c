/* SPDX-License-Identifier: MIT */
/* A taken key, and the command that works on it. A key is given back only
 * when the last process of its command has ended. */
#include "fs/cli/work/work_impl.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fs/cli/cli.h"
#include "gossip/base/util.h"
#include "fs/cli/ctl.h"

extern char **environ;

static void job_say(const struct work *w, const struct job *job,
		    const char *what, const char *more)
{
	char *shown = cli_printable(job->key);

	cli_say(w->verb, "'%s': %s%s", shown, what, more);
	free(shown);
}

/* Return 0 if the key is still held in the life that was taken, even if owned/
 * does not show it; else -ENOENT. */
static int job_is_ours(const struct work *w, const struct job *job,
		       uint64_t *attempts)
{
	char *path = work_path(w->dir, "keys", job->key);
	struct text state = {0};
	uint64_t token;
	int rc = work_number(path, "token", &token);

	if (rc == 0)
		rc = cli_read_xattr(-1, path, "state", &state);
	if (rc == 0)
		rc = work_number(path, "attempts", attempts);
	if (rc == 0 &&
	    (token != job->token || (strcmp(state.base, "held") != 0 &&
				     strcmp(state.base, "releasing") != 0)))
		rc = -ENOENT;
	text_finish(&state);
	free(path);
	return rc;
}

/* ---- Taking a key ---- */

/* Find the keys that commands from the time of a former daemon may still work
 * on. */
static void find_leftovers(struct work *w)
{
	text_finish(&w->left);
	proc_find_values("RINGFS_KEY", "RINGFS_MOUNT", w->dir, &w->left);
	w->left_ms = boot_ms();
}

static bool is_among_left(const struct work *w, const char *key)
{
	for (size_t at = 0; at < w->left.len;
	     at += strlen(w->left.base + at) + 1)
		if (strcmp(w->left.base + at, key) == 0)
			return true;
	return false;
}

/* Their number never grows, so a key that was not found once needs no further
 * search. */
bool job_is_left(struct work *w, const char *key)
{
	if (w->left_ms == 0)
		find_leftovers(w);
	if (!is_among_left(w, key))
		return false;
	char *path = work_path(w->dir, "recover", key);
	struct text reason = {0};
	bool is = cli_read_xattr(-1, path, "reason", &reason) == 0 &&
		  strcmp(reason.base, "restart") == 0;

	if (is && boot_ms() >= w->left_ms + WORK_RETRY_MIN_MS)
		find_leftovers(w);
	text_finish(&reason);
	free(path);
	return is && is_among_left(w, key);
}

/* Read the facts of the key that lock holds, of which two identify its life. */
static int read_life(int lock, char facts[WORK_FACTS_SIZE], uint64_t *token,
		     char claimed[32])
{
	int len, rc = work_facts(lock, facts);
	const char *time = cli_fact_in(facts, "claimed", &len);

	snprintf(claimed, 32, "%.*s", len, time);
	*token = cli_number_in(facts, "token");
	return rc;
}

static void settle_from(struct work *w, struct job *job)
{
	if (job->stage != JOB_SETTLES && job->proc.pid != 0) {
		w->n_busy--;
		supervisor_release(&job->proc);
	}
	job->stage = JOB_SETTLES;
	job->due_ms =
		job->was_told && !w->is_ending ? boot_ms() + WORK_TOLD_MS : 0;
	job->wait_ms = WORK_RETRY_MIN_MS;
}

/* Treat a command that could not be started like one that ended with 126 or
 * 127. */
static void not_started(struct work *w, struct job *job, int rc)
{
	char *shown = cli_printable(w->argv[0]);

	snprintf(job->why, sizeof(job->why), "cannot run '%.64s': %s", shown,
		 strerror(-rc));
	free(shown);
	w->failed = true;
	w->status = rc == -ENOENT ? PROC_NOT_FOUND : PROC_NOT_EXECUTABLE;
	settle_from(w, job);
}

static int start_command(struct work *w, struct job *job, int note,
			 char **environment)
{
	int fds[2] = {-1, -1};
	char *argument = given_argument(job->key);

	if (!w->is_bare) {
		w->argv[w->argc] = argument;
		if (pipe2(fds, O_CLOEXEC | O_NONBLOCK) < 0)
			fds[0] = fds[1] = -1; /* it shares our stderr then */
		else
			fcntl(fds[1], F_SETFL, 0);
	}
	struct proc_how how = {.argv = w->argv,
			       .environment = environment,
			       .in = note,
			       .out = -1,
			       .err = fds[1],
			       .keep = job->lock};
	uint64_t attempts;
	int rc;

	do
		rc = supervisor_start(&job->proc, how, w->timeout_ms);
	while (rc == -ETIME && supervisor_has_time() &&
	       job_is_ours(w, job, &attempts) == 0);
	w->argv[w->argc] = NULL;
	free(argument);
	if (fds[1] >= 0)
		close(fds[1]);
	job->err = fds[0];
	return rc;
}

static void run(struct work *w, struct job *job, const char *facts, int note)
{
	char **environment = given_environment(w, job, facts);
	int error = start_command(w, job, note, environment);
	if (error < 0) {
		not_started(w, job, error);
	} else {
		job->stage = JOB_RUNS;
		job->begun_ms = boot_ms();
		w->n_busy++;
	}
	given_free(environment);
}

/* Begin to work on the reserved key, and read its facts. -ENOENT: it was taken
 * away, or may be at any moment: the daemon may have hung for so long that
 * other nodes have the key, and not know it yet. */
static int begin(struct job *job, char facts[WORK_FACTS_SIZE])
{
	int rc = work_begin(job->lock);

	if (rc == 0)
		rc = read_life(job->lock, facts, &job->token, job->claimed);
	if (rc == 0 && !supervisor_has_time()) {
		work_put_off(job->lock);
		rc = -ENOENT;
	}
	return rc;
}

static void job_destroy(struct job *job)
{
	if (job->lock >= 0)
		close(job->lock);
	if (job->err >= 0)
		close(job->err);
	free(job->key);
	free(job);
}

static void has_no_note(struct work *w, struct job *job, int rc)
{
	snprintf(job->why, sizeof(job->why), "cannot read its note: %s",
		 strerror(-rc));
	w->failed = true;
	settle_from(w, job);
}

int job_start(struct work *w, const char *key, int lock)
{
	struct job *job = xcalloc(1, sizeof(*job));
	char facts[WORK_FACTS_SIZE];

	job->err = -1;
	job->lock = lock;
	job->key = xstrdup(key);
	/* If this process is killed after begin(), the key has failed, even if no
	 * command has run yet. So read the note before. */
	int note = w->is_bare ? -1 : given_note(job);
	int rc = begin(job, facts);
	if (rc < 0) {
		job_destroy(job);
	} else {
		job->next = w->jobs;
		w->jobs = job;
		if (note < 0 && !w->is_bare)
			has_no_note(w, job, note);
		else
			run(w, job, facts, note);
	}
	if (note >= 0)
		close(note);
	return rc == -ESTALE ? -ENOENT : rc;
}

/* ---- Stopping it ---- */

static void stop(struct work *w, struct job *job, const char *why)
{
	assert(job->stage == JOB_RUNS);
	snprintf(job->why, sizeof(job->why), "%s", why);
	w->failed = true;
	job->finish = false;
	job->stage = JOB_STOPS;
	supervisor_stop(&job->proc);
}

void jobs_stop(struct work *w, const char *why)
{
	jobs_reap(w); /* a command that has succeeded is not run again */
	for (struct job *job = w->jobs; job != NULL; job = job->next) {
		if (job->stage != JOB_RUNS)
			continue;
		job->was_told = true;
		stop(w, job, why);
	}
}

static void lose(struct work *w, struct job *job)
{
	bool late = supervisor_cause(&job->proc) == STOP_LEASE;

	job->lost = true;
	job_say(w, job,
		late ? "this node was cut off, or its daemon hung; the command "
		       "was stopped"
		     : "it is no longer held here; its command is stopped",
		"");
	stop(w, job,
	     late ? "its node was cut off, or its daemon hung"
		  : "its node did not show it for a while");
}

/* Learn whether the supervisor has stopped the job's command. */
static void follow(struct work *w, struct job *job)
{
	if (job->stage != JOB_RUNS || !supervisor_has_interrupted(&job->proc))
		return;
	enum stop_cause cause = supervisor_cause(&job->proc);

	job->was_told = cause == STOP_SIGNAL || cause == STOP_DAEMON;
	if (cause == STOP_LEASE)
		lose(w, job);
	else if (cause == STOP_TIMEOUT)
		stop(w, job, "the command ran out of time");
	else
		stop(w, job,
		     cause == STOP_DAEMON ? "its node stops"
					  : "it was stopped");
}

/* Without a lease a node does not show any key as its own. But within the
 * restart grace the key has not been offered to anybody else yet. */
static bool is_unseen(const struct work *w, const struct job *job)
{
	uint64_t attempts;
	struct left left;

	return supervisor_read_lease(&left) == 0 &&
	       job_is_ours(w, job, &attempts) == 0;
}

static void check(struct work *w, struct job *job)
{
	char *path = work_path(w->dir, "owned", job->key);
	uint64_t token;
	int rc = work_number(path, "token", &token);

	free(path);
	if (work_is_gone(rc))
		w->gone = true;
	if (rc == -ENOENT && is_unseen(w, job))
		w->is_unseen = true;
	else if (rc == -ENOENT || (rc == 0 && token != job->token))
		lose(w, job);
}

void jobs_check(struct work *w, const char *name)
{
	for (struct job *job = w->jobs; job != NULL; job = job->next)
		if (job->stage == JOB_RUNS && !job->is_adrift &&
		    (name == NULL || strcmp(name, job->key) == 0))
			check(w, job);
}

void jobs_give_up_drifting(struct work *w)
{
	for (struct job *job = w->jobs; job != NULL; job = job->next) {
		if (!job->is_adrift)
			continue;
		job->is_adrift = false;
		if (job->stage == JOB_RUNS)
			lose(w, job);
	}
}

/* ---- Replacement of the daemon ---- */

void jobs_drift(struct work *w)
{
	w->left_ms = 0;
	free(w->node);
	w->node = NULL;
	for (struct job *job = w->jobs; job != NULL; job = job->next) {
		if (job->stage == JOB_TALKS || job->is_adrift)
			continue;
		close(job->lock);
		job->lock = -1;
		job->is_adrift = true;
	}
}

/* The new daemon offers the job's key: take it before anybody else does. */
static void take_again(struct work *w, struct job *job)
{
	int lock = work_take(w->dir, job->key, w->is_once);
	char facts[WORK_FACTS_SIZE], claimed[32];
	uint64_t token;

	if (lock < 0)
		return; /* not offered yet, or not to this node */
	int rc = read_life(lock, facts, &token, claimed);
	bool is_same = rc == 0 && strcmp(claimed, job->claimed) == 0;

	if (is_same)
		rc = work_begin(lock);
	if (rc < 0 || !is_same)
		close(lock);
	if (rc < 0)
		return;
	job->is_adrift = false;
	if (!is_same) { /* it is another life */
		if (job->stage == JOB_RUNS)
			lose(w, job);
		return;
	}
	job->lock = lock;
	job->token = token;
	if (job->stage == JOB_SETTLES)
		job->due_ms = 0;
}

bool jobs_take_again(struct work *w)
{
	bool left = false;

	for (struct job *job = w->jobs; job != NULL; job = job->next) {
		if (job->is_adrift)
			take_again(w, job);
		left |= job->is_adrift;
	}
	return left;
}

/* ---- The end of a command ---- */

static void ended(struct work *w, struct job *job, int status)
{
	uint64_t now_ms = boot_ms();
	char why[64];

	job_hear_all(w, job);
	job->proc.reaped = true;
	job->proc.status = status;
	w->status = proc_exit_status(status);
	w->brisk_ms = now_ms < job->begun_ms + WORK_BRISK_MS
			      ? now_ms + WORK_BRISK_MS
			      : 0;
	follow(w, job);
	if (job->stage == JOB_RUNS && w->status == 0) {
		job->finish = true;
		settle_from(w, job);
		return;
	}
	if (job->stage == JOB_RUNS) {
		job->was_told =
			WIFSIGNALED(status) && (WTERMSIG(status) == SIGTERM ||
						WTERMSIG(status) == SIGINT ||
						WTERMSIG(status) == SIGHUP);
		if (WIFEXITED(status))
			snprintf(why, sizeof(why),
				 "the command ended with status %d",
				 WEXITSTATUS(status));
		else
			snprintf(why, sizeof(why),
				 "the command was ended by signal %d",
				 WTERMSIG(status));
		stop(w, job, why); /* what it has left behind */
	}
}

void jobs_reap(struct work *w)
{
	int status;
	pid_t pid;

	while ((pid = waitpid(-1, &status, WNOHANG)) > 0) {
		struct job *job = w->jobs;
		while (job != NULL &&
		       (job->proc.pid != pid || job->proc.reaped))
			job = job->next;
		if (job != NULL) /* else it was a descendant of a command */
			ended(w, job, status);
	}
	for (struct job *job = w->jobs; job != NULL; job = job->next) {
		follow(w, job);
		if (job->stage == JOB_STOPS && supervisor_is_gone(&job->proc))
			settle_from(w, job);
	}
}

size_t jobs_count(const struct work *w)
{
	size_t n = 0;

	for (const struct job *job = w->jobs; job != NULL; job = job->next)
		n++;
	return n;
}

/* ---- Settling the key ----
 *
 * After its command has ended, a key is finished, given back or parked. This is
 * repeated until the ring has confirmed it. */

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
