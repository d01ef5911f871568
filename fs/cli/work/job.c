/* SPDX-License-Identifier: MIT */
/* A taken key, and the command that works on it. The job passes to settle.c only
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

void job_say(const struct work *w, const struct job *job, const char *what,
	     const char *more)
{
	if (w->pool == NULL || !w->pool->is_quiet)
		cli_say(w->verb, "'%s': %s%s", job_item(job), what, more);
}

int job_is_ours(const struct work *w, const struct job *job, uint64_t *attempts)
{
	char *path = work_path(w->keys_dir, "keys", job->key);
	struct text state = {0};
	uint64_t token;
	int rc = work_number(path, "token", &token);

	if (rc == 0)
		rc = cli_read_xattr(-1, path, "state", &state);
	if (rc == 0)
		rc = work_number(path, "attempts", attempts);
	if (rc == 0 &&
	    (token != job->token || (strcmp(state.base, "held") != 0 &&
				     strcmp(state.base, "releasing") != 0 &&
				     strcmp(state.base, "leaving") != 0)))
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
	proc_find_values(
		"RINGFS_KEY",
		(const char *const[]){"RINGFS_MOUNT", w->dir, "RINGFS_QUEUE",
				      w->queue != NULL ? w->queue : "", NULL},
		&w->left);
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

static bool has_fact(const char *facts, const char *name, const char *value)
{
	int len;
	const char *has = cli_fact_in(facts, name, &len);

	return (size_t)len == strlen(value) &&
	       strncmp(has, value, (size_t)len) == 0;
}

/* Their number never grows, so a key that was not found once needs no further
 * search. */
bool job_is_left(struct work *w, const char *key, const char *facts)
{
	if (facts != NULL && !has_fact(facts, "reason", "restart"))
		return false;
	if (w->left_ms == 0)
		find_leftovers(w);
	if (!is_among_left(w, key))
		return false;
	char *path = work_path(w->keys_dir, "recover", key);
	struct text reason = {0};
	bool is = facts != NULL ||
		  (cli_read_xattr(-1, path, "reason", &reason) == 0 &&
		   strcmp(reason.base, "restart") == 0);

	if (is && boot_ms() >= w->left_ms + WORK_RETRY_MIN_MS)
		find_leftovers(w);
	text_finish(&reason);
	free(path);
	return is && is_among_left(w, key);
}

void job_set_life(struct job *job, const char *facts)
{
	int len;
	const char *time = cli_fact_in(facts, "claimed", &len);

	snprintf(job->claimed, sizeof(job->claimed), "%.*s", len, time);
	job->token = cli_number_in(facts, "token");
	job->id = cli_number_in(facts, "id");
	job->attempt = cli_number_in(facts, "attempt");
	job->n_failed = cli_number_in(facts, "attempts");
}

/* Read the facts of the key that the job's lock holds. */
static int read_life(struct job *job, char facts[WORK_FACTS_SIZE])
{
	int rc = work_facts(job->lock, facts);

	job_set_life(job, facts);
	return rc;
}

static void settle_from(struct work *w, struct job *job)
{
	if (job->stage != JOB_SETTLES && job->proc.pid != 0) {
		w->n_busy--;
		supervisor_release(&job->proc);
	}
	if (job->capture != NULL)
		capture_end(job->capture);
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
	char **argv = given_argv(w, job);

	if (!w->is_bare)
		job->capture = capture_begin(w->captures, job->id,
					     (uint32_t)job->attempt, fds);
	if (job->capture == NULL && w->keeps_output) {
		given_free_argv(argv);
		return -EMFILE; /* else it just shares our stderr */
	}
	struct proc_how how = {.argv = argv,
			       .environment = environment,
			       .in = note,
			       .out = fds[0],
			       .err = fds[1],
			       .keep = w->has_session ? w->session.ctl.fd
						      : job->lock};
	uint64_t timeout_ms =
		w->timeout_ms != 0 ? w->timeout_ms : w->session.timeout_ms;
	uint64_t attempts;
	int rc;

	do
		rc = supervisor_start(&job->proc, how, timeout_ms);
	while (rc == -ETIME && supervisor_has_time() &&
	       job_is_ours(w, job, &attempts) == 0);
	given_free_argv(argv);
	if (fds[1] >= 0)
		close(fds[1]);
	if (fds[0] >= 0)
		close(fds[0]);
	return rc;
}

static unsigned free_slot(const struct work *w)
{
	bool is_used[POOL_JOBS_MAX + 2] = {false};
	unsigned slot = 1;

	for (const struct job *j = w->jobs; j != NULL; j = j->next)
		is_used[j->slot] |=
			j->stage == JOB_RUNS || j->stage == JOB_STOPS;
	while (is_used[slot])
		slot++;
	return slot;
}

static void run(struct work *w, struct job *job, const char *facts, int note)
{
	job->slot = free_slot(w);
	char **environment = given_environment(w, job, facts);
	int error = start_command(w, job, note, environment);
	if (error < 0) {
		not_started(w, job, error);
	} else {
		job->stage = JOB_RUNS;
		job->begun_ms = boot_ms();
		w->n_busy++;
	}
	given_free(w, environment);
}

/* Begin to work on the reserved key, and read its facts. -ENOENT: it was taken
 * away, or may be at any moment: the daemon may have hung for so long that
 * other nodes have the key, and not know it yet. */
static int begin(struct job *job, char facts[WORK_FACTS_SIZE])
{
	int rc = work_begin(job->lock);

	if (rc == 0)
		rc = read_life(job, facts);
	if (rc == 0 && !supervisor_has_time()) {
		work_put_off(job->lock);
		rc = -ENOENT;
	}
	return rc;
}

struct job *job_create(char *key, int lock)
{
	struct job *job = xcalloc(1, sizeof(*job));

	job->lock = lock;
	job->key = key;
	return job;
}

void job_destroy(struct job *job)
{
	if (job == NULL)
		return;
	if (job->lock >= 0)
		close(job->lock);
	capture_release(job->capture);
	free(job->item);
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

void job_launch(struct work *w, struct job *job, const char *facts, int note)
{
	job->next = w->jobs;
	w->jobs = job;
	if (note < 0 && !w->is_bare)
		has_no_note(w, job, note);
	else
		run(w, job, facts, note);
	if (note >= 0)
		close(note);
}

/* ---- Stopping it ---- */

static void stop(struct work *w, struct job *job, const char *why)
{
	assert(job->stage == JOB_RUNS);
	snprintf(job->why, sizeof(job->why), "%s", why);
	w->failed |= !job->lets_go;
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
	job->is_late = cause == STOP_TIMEOUT;
	if (cause == STOP_LEASE)
		lose(w, job);
	else if (cause == STOP_TIMEOUT)
		stop(w, job, "the command ran out of time");
	else
		stop(w, job,
		     cause == STOP_DAEMON ? "its node stops"
					  : "it was stopped");
}

/* The job's key is in release/. Its heir, or whoever retries it, may begin only
 * when the command has ended, so the key stays ours until then. */
static void release(struct work *w, struct job *job, bool is_cancelled)
{
	siginfo_t info = {0};

	if (job->stage != JOB_RUNS)
		return;
	/* A command that has ended by itself has a result. */
	waitid(P_PID, (id_t)job->proc.pid, &info, WEXITED | WNOHANG | WNOWAIT);
	if (info.si_pid != 0)
		return;
	job->lets_go = true;
	w->failed |= is_cancelled;
	stop(w, job,
	     is_cancelled ? "it was cancelled"
			  : "it has moved to another node");
}

/* A key is leaving if somebody has removed it from release/. */
static void mind_release(struct work *w, struct job *job, const char *facts)
{
	bool is_cancelled = has_fact(facts, "cancelled", "1");

	if (has_fact(facts, "state", "leaving") ||
	    (has_fact(facts, "state", "releasing") &&
	     (is_cancelled || w->handover)))
		release(w, job, is_cancelled);
}

struct job *job_with(const struct work *w, uint64_t token)
{
	struct job *job = w->jobs;

	while (job != NULL &&
	       (job->token != token || job->stage == JOB_SETTLED))
		job = job->next;
	return job;
}

void jobs_release(struct work *w, uint64_t token, bool is_cancelled)
{
	struct job *job = job_with(w, token);

	if (job != NULL)
		release(w, job, is_cancelled);
}

void jobs_lose(struct work *w, uint64_t token)
{
	struct job *job = job_with(w, token);

	if (job != NULL && job->stage == JOB_RUNS)
		lose(w, job);
}

bool jobs_run(const struct work *w, const char *key)
{
	for (const struct job *j = w->jobs; j != NULL; j = j->next)
		if ((j->stage == JOB_RUNS || j->stage == JOB_STOPS) &&
		    strcmp(j->key, key) == 0)
			return true;
	return false;
}

/* ---- Keys that are held by their locks ---- */

static int read_note(int lock)
{
	char *note = xmalloc(RING_NOTE_MAX);
	ssize_t n = pread(lock, note, RING_NOTE_MAX, 0);
	int fd = n < 0 ? -errno : given_note((struct span){note, (size_t)n});

	free(note);
	return fd;
}

int job_start(struct work *w, const char *key, int lock)
{
	struct job *job = job_create(xstrdup(key), lock);
	char facts[WORK_FACTS_SIZE];
	/* If this process is killed after begin(), the key has failed, even if no
	 * command has run yet. So read the note before. */
	int note = w->is_bare ? -1 : read_note(lock);

	job->item = work_item(w->keys_dir, "owned", key);
	int rc = begin(job, facts);

	if (rc == 0) {
		job_launch(w, job, facts, note);
		mind_release(w, job, facts);
		return 0;
	}
	job_destroy(job);
	if (note >= 0)
		close(note);
	return rc == -ESTALE ? -ENOENT : rc;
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
	char *path = work_path(w->keys_dir, "owned", job->key);
	char facts[WORK_FACTS_SIZE];
	int rc = work_facts_at(path, facts);

	free(path);
	if (work_is_gone(rc))
		w->gone = true;
	if (rc == -ENOENT && is_unseen(w, job))
		w->is_unseen = true;
	else if (rc == -ENOENT ||
		 (rc == 0 && cli_number_in(facts, "token") != job->token))
		lose(w, job);
	else
		mind_release(w, job, facts);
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
		if (job->stage == JOB_SETTLED || job->is_adrift)
			continue;
		if (job->lock >= 0)
			close(job->lock);
		job->lock = -1;
		job->is_adrift = true;
	}
}

bool jobs_adopt(struct work *w, struct job *taken)
{
	struct job *job = w->jobs;

	while (job != NULL &&
	       (!job->is_adrift || strcmp(job->key, taken->key) != 0))
		job = job->next;
	if (job == NULL)
		return false;
	job->is_adrift = false;
	if (strcmp(taken->claimed, job->claimed) !=
	    0) { /* it is another life */
		if (job->stage == JOB_RUNS)
			lose(w, job);
		return false;
	}
	job->lock = taken->lock;
	taken->lock = -1;
	job->token = taken->token;
	if (job->capture != NULL)
		capture_resume(job->capture, (uint32_t)taken->attempt);
	if (job->stage == JOB_SETTLES)
		job->due_ms = 0;
	return true;
}

/* The new daemon offers the job's key: take it before anybody else does. */
static void take_again(struct work *w, const struct job *job)
{
	int lock = work_take(w->keys_dir, job->key, w->is_once);
	char facts[WORK_FACTS_SIZE];

	if (lock < 0)
		return; /* not offered yet, or not to this node */
	struct job *taken = job_create(xstrdup(job->key), lock);
	int rc = read_life(taken, facts);

	if (rc == 0 && strcmp(taken->claimed, job->claimed) == 0)
		rc = work_begin(lock);
	if (rc == 0)
		jobs_adopt(w, taken);
	job_destroy(taken);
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

	job->proc.reaped = true;
	job->proc.status = status;
	w->status = proc_exit_status(status);
	w->ended_ms = now_ms;
	w->took_ms = now_ms - job->begun_ms;
	follow(w, job);
	if (job->is_late)
		w->status = CLI_LATE;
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

void jobs_finish(struct work *w)
{
	text_finish(&w->left);
	free(w->node);
	while (w->jobs != NULL) {
		struct job *job = w->jobs;
		w->jobs = job->next;
		job_destroy(job);
	}
}
