/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/agent/admission.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/mman.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/cli/batch/agent/keeper.h"
#include "fs/cli/batch/agent/siblings.h"
#include "fs/cli/cli.h"
#include "fs/cli/nodes.h"
#include "fs/cli/proc.h"
#include "fs/cli/batch/hosts/basefile.h"
#include "fs/cli/batch/hosts/instance.h"
#include "fs/cli/batch/hosts/job.h"
#include "fs/cli/batch/hosts/workdir.h"
#include "fs/cli/batch/hosts/state.h"
#include "gossip/base/util.h"

/* Time to wait for the agent of a killed caller to exit. */
#define LEAVING_MS 2000
#define STEP_MS	   100

/* Return why the command cannot run with the files that are here now, or NULL. */
static const char *run_checker(struct admission *a, struct text *stderr_text)
{
	int ends[2];

	a->report->command_status = 0;
	if (pipe2(ends, O_CLOEXEC) < 0)
		return "cannot check the command";
	int null = open("/dev/null", O_RDWR | O_CLOEXEC);
	int limits = memfd_create("limits", MFD_CLOEXEC);
	pid_t pid =
		job_spawn(a->job, ROLE_CHECKER, a->workdir,
			  (int[]){null, limits >= 0 ? limits : null, ends[1]});

	close(null);
	close(ends[1]);
	int status = workdir_wait_child(pid, ends[0], stderr_text);

	if (limits >= 0 &&
	    pread(limits, a->limits, WORKDIR_VALUE_SIZE - 1, 0) < 0)
		status = EX_OSERR;
	if (limits >= 0)
		close(limits);
	if (status == EX_OK)
		return NULL;
	if (status == PROC_NOT_EXECUTABLE || status == PROC_NOT_FOUND ||
	    status == EX_USAGE)
		a->report->command_status = (unsigned)status;
	return stderr_text->len > 0 ? workdir_last_line(stderr_text)
				    : "cannot check the command";
}

/* Like run_checker(), after putting the base files in place. */
static const char *check_command(struct admission *a, struct text *stderr_text)
{
	siblings_release_files(a->workdir, a->job);
	const char *error = access(a->job->dir, X_OK) == 0
				    ? basefile_put_all(a->workdir, a->job)
				    : NULL;

	return error != NULL ? error : run_checker(a, stderr_text);
}

static bool has_executable_file(const struct job *job)
{
	for (size_t i = 0; i < job->contents.n; i++)
		if (job->contents.at[i].base[0] != 0)
			return true;
	return false;
}

/* Like check_command(), but leave the base files that the stored job is using. If the
 * program may be one of the new files, it can be checked only later. */
static const char *check_beside(struct admission *a, const struct job *stored,
				struct text *stderr_text)
{
	if (state_read(a->workdir) != STATE_RUNNING ||
	    job_has_same_files(stored, a->job))
		return check_command(a, stderr_text);
	const char *error = run_checker(a, stderr_text);

	if (!proc_is_unable((int)a->report->command_status) ||
	    !has_executable_file(a->job))
		return error;
	a->report->command_status = 0;
	stderr_text->len = 0;
	return NULL;
}

static void await_paused(const struct admission *a)
{
	keeper_await_paused(a->workdir, a->on_wait, a->data);
}

static bool is_only_caller(const struct admission *a)
{
	for (int ms = 0;
	     ms < LEAVING_MS && workdir_fd_lock_holder(a->callers) != 0;
	     ms += STEP_MS)
		poll(NULL, 0, STEP_MS);
	return workdir_fd_lock_holder(a->callers) == 0;
}

/* Stop the commands of the stored job, because `setting` has changed. */
static void stop_stored_job(struct admission *a, const char *setting)
{
	char *line =
		a->job->is_fresh
			? xstrdup("--fresh stops the commands of the last run")
			: xasprintf("%s has changed since the last run, so "
				    "running commands are stopped",
				    setting);

	if (state_lock_holder(a->workdir, LOCK_WORKERS) != 0)
		frames_put(a->wire, FRAME_WARNING, line, strlen(line));
	free(line);
	keeper_begin_pause(a->workdir);
	await_paused(a);
}

/* Return whether the queue's running keys may be items of a `map`. */
static bool may_run_items(const char *node_dir, const char *queue)
{
	char *path = xasprintf("%s/mnt/queues/%s", node_dir, queue);
	struct text facts = {0};
	bool may = cli_read_xattr(-1, path, "activity", &facts) < 0 ||
		   cli_number_in(facts.base, "busy") != 0;

	text_finish(&facts);
	free(path);
	return may;
}

/* Return whether this host has no worker, or the batch has no running command.
 * A node without a quorum cannot tell, because commands outlast an outage. */
static bool is_idle(const struct admission *a, const char *node_dir)
{
	if (state_lock_holder(a->workdir, LOCK_WORKERS) == 0)
		return true;
	json_t *status = instance_status(node_dir);
	const json_t *queue = instance_queue(status, a->job->queue);
	bool is = strcmp(nodes_word(status, "state"), "ready") == 0 &&
		  (nodes_number(queue, "running") == 0 ||
		   !may_run_items(node_dir, a->job->queue));

	json_decref(status);
	return is;
}

/* Commands inherit the environment of the login that started the keeper. So
 * start a new keeper, unless this caller joins a run that is in progress. */
static void renew_keeper(const struct admission *a)
{
	char *node_dir = state_node_dir(a->workdir);

	/* Commands that were stopped must not look like a run in progress. */
	await_paused(a);
	/* A command may start while is_only_caller() waits, so check again. */
	if (a->old_keeper != 0 &&
	    state_lock_holder(a->workdir, LOCK_KEEPER) == a->old_keeper &&
	    is_idle(a, node_dir) && is_only_caller(a) && is_idle(a, node_dir)) {
		keeper_stop(a->workdir);
		keeper_start(a->workdir, node_dir, a->job->queue);
	}
	free(node_dir);
}

/* Replace the stored job with a->job. Unless `setting` is NULL, the old job's
 * commands must stop. */
static const char *replace_job(struct admission *a, const char *setting,
			       struct text *stderr_text)
{
	bool is_new = state_read(a->workdir) == STATE_NEW;

	if (setting != NULL && !is_new)
		stop_stored_job(a, setting);
	const char *error = check_command(a, stderr_text);

	if (error != NULL)
		return error;
	/* Write the state first: a job without one looks like a batch of an
	 * older release. */
	if (is_new)
		state_move(a->workdir, STATE_NEW);
	int rc = job_save(a->workdir, a->job);

	if (rc < 0)
		return strerror(-rc);
	renew_keeper(a);
	return NULL;
}

static unsigned count_workers(const char *workdir)
{
	char limits[WORKDIR_VALUE_SIZE];

	if (state_lock_holder(workdir, LOCK_WORKERS) == 0)
		return 0;
	workdir_get(workdir, "limits", limits);
	return (unsigned)least(strtoul(limits, NULL, 10), UINT16_MAX);
}

/* Like replace_job(), but only check the job if it can wait for admission_accept(). That of
 * an older release cannot, because its workers may not survive the upgrade of their node. */
static const char *offer_job(struct admission *a, const struct job *stored,
			     const char *setting, struct text *stderr_text)
{
	if (a->is_accepted || state_read(a->workdir) == STATE_NEW)
		return replace_job(a, setting, stderr_text);
	a->report->is_pending = stored->command[0] != '\0' &&
				strcmp(stored->queue, a->job->queue) == 0;
	/* After a reboot, a new keeper must not start the stored job. */
	if (a->report->is_pending && a->old_keeper == 0 &&
	    state_read(a->workdir) == STATE_RUNNING)
		keeper_pause(a->workdir);
	/* The reader must not count commands that were stopped as other workers. */
	await_paused(a);
	const char *error = check_beside(a, stored, stderr_text);

	if (a->report->is_pending && setting != NULL)
		a->report->n_old_workers = count_workers(a->workdir);
	if (a->report->is_pending || error != NULL)
		return error;
	stderr_text->len = 0;
	return replace_job(a, setting, stderr_text);
}

/* Return whether the caller of job knew the batch's ID, but not its queue. */
static bool has_only_id(const struct job *job)
{
	return !job->keeps_queue && strlen(job->queue) == BATCH_ID_DIGITS;
}

static void report_queue(struct report *r, const char *queue, bool keeps_queue)
{
	r->conflict = CONFLICT_QUEUE;
	snprintf(r->queue, sizeof(r->queue), "%s", queue);
	r->keeps_queue = keeps_queue;
}

void admission_find_queue(const char *workdir, const char *node_dir,
			  const struct job *job, struct report *report)
{
	char *guest = state_guest_queue(workdir), **names = NULL;
	bool is_own_ring = strcmp(workdir, node_dir) == 0;
	size_t n = 0;

	cli_list(node_dir, "mnt/queues", &names, &n);
	for (size_t i = 0; i < n; i++) {
		const char *dash = strrchr(names[i], '-');
		bool is_of_batch =
			is_own_ring ||
			(guest != NULL && strcmp(names[i], guest) == 0) ||
			(dash != NULL && strcmp(dash + 1, job->queue) == 0);

		if (strcmp(names[i], job->queue) == 0)
			report->has_queue = true;
		else if (has_only_id(job) && is_of_batch)
			report_queue(report, names[i], false);
	}
	cli_list_free(names, n);
	free(guest);
}

/* Return whether the job may not stop the detached commands of the stored job. That needs
 * --resume or --fresh, and a named queue never has two commands. */
static bool must_spare(const struct admission *a, const struct job *stored)
{
	const struct job *job = a->job;
	bool has_other_command = stored->command[0] != '\0' &&
				 strcmp(stored->command, job->command) != 0;

	return job->keeps_queue && !job->is_fresh && !job->has_begun &&
	       (!job->resumes || has_other_command) &&
	       siblings_is_working(a->workdir, job->queue);
}

/* Compare the job with the stored one, which may be empty, and replace that. */
static const char *admit(struct admission *a, const struct job *stored,
			 struct text *stderr_text)
{
	const char *setting = NULL;

	if (stored->queue[0] != '\0')
		setting = job_difference(stored, a->job);
	else if (state_is_legacy(a->workdir))
		setting = "the version of ringfs";
	bool starts_over = a->job->is_fresh && !a->job->has_begun &&
			   stored->queue[0] != '\0';

	if (setting == NULL && !starts_over)
		return offer_job(a, stored, NULL, stderr_text);
	/* The agent of a caller that was killed stays until its commands stop. */
	await_paused(a);
	if (!is_only_caller(a)) {
		a->report->conflict = CONFLICT_IN_USE;
		text_puts(stderr_text, "another map is running this batch");
		if (setting != NULL)
			text_printf(stderr_text, ", and %s differs", setting);
		text_puts(stderr_text, "; stop that map, or wait for it");
	} else if (must_spare(a, stored)) {
		a->report->conflict = CONFLICT_WORKING;
		text_printf(stderr_text,
			    "nothing was run: this batch is still running, and "
			    "%s differs; to collect it, repeat its command "
			    "with --resume; to stop it and run all items "
			    "again, add --fresh",
			    setting);
	} else {
		return offer_job(a, stored, setting != NULL ? setting : "",
				 stderr_text);
	}
	return workdir_last_line(stderr_text);
}

/* Make room for the first run of an unnamed batch. Returns NULL, or why it is refused. */
static const char *enter_series(struct admission *a, struct text *stderr_text)
{
	char queue[NODE_NAME_SIZE];

	if (a->job->is_fresh || a->job->has_begun ||
	    !siblings_find_detached(a->workdir, a->job, queue)) {
		siblings_remove_surplus(a->workdir, a->job);
		return NULL;
	}
	a->report->conflict = CONFLICT_DETACHED;
	text_printf(stderr_text,
		    "a detached batch of this command is still running; add "
		    "--resume=%s to continue it, or --fresh to start another",
		    queue);
	return workdir_last_line(stderr_text);
}

static const char *receive_job(struct admission *a, struct text *stderr_text)
{
	const char *error = NULL;
	struct job stored;

	if (state_read(a->workdir) == STATE_KEPT &&
	    (!a->job->resumes || state_is_expired(a->workdir))) {
		/* A command that is refused must not cost the results. */
		error = check_command(a, stderr_text);
		if (error != NULL)
			return error;
		stderr_text->len = 0;
		keeper_reset(a->workdir);
		a->report->has_discarded = !a->job->resumes;
	}
	a->report->state = state_read(a->workdir);
	a->old_keeper = state_lock_holder(a->workdir, LOCK_KEEPER);
	a->is_accepted = a->job->has_begun;
	if (!job_load(a->workdir, &stored))
		stored = (struct job){0};
	if (stored.queue[0] != '\0' && !has_only_id(&stored) &&
	    strcmp(stored.queue, a->job->queue) != 0) {
		report_queue(a->report, stored.queue, stored.keeps_queue);
		error = "the batch has another queue";
	} else if (a->report->state == STATE_NEW && !a->job->keeps_queue &&
		   !a->job->resumes) {
		error = enter_series(a, stderr_text);
	}
	if (error == NULL)
		error = admit(a, &stored, stderr_text);
	job_finish(&stored);
	return error;
}

const char *admission_run(struct admission *a, struct text *stderr_text)
{
	int lock = state_lock(a->workdir, LOCK_ADMITTING);
	const char *error = receive_job(a, stderr_text);

	if (lock >= 0)
		close(lock);
	return error;
}

/* Compare the jobs again, because another caller may have come meanwhile. */
const char *admission_accept(struct admission *a, void (*on_wait)(void *data),
			     void *data, struct text *stderr_text)
{
	int lock = state_lock(a->workdir, LOCK_ADMITTING);
	struct job stored;

	a->is_accepted = true;
	a->on_wait = on_wait;
	a->data = data;
	if (!job_load(a->workdir, &stored))
		stored = (struct job){0};
	const char *error = admit(a, &stored, stderr_text);

	job_finish(&stored);
	if (lock >= 0)
		close(lock);
	return error;
}
