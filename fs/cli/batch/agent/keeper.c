/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/agent/keeper.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/file.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <time.h>
#include <unistd.h>

#include "fs/cli/front/title.h"
#include "fs/cli/nodes.h"
#include "fs/cli/proc.h"
#include "fs/cli/batch/hosts/basefile.h"
#include "fs/cli/batch/hosts/job.h"
#include "fs/cli/batch/hosts/instance.h"
#include "fs/cli/batch/hosts/workdir.h"
#include "fs/cli/batch/hosts/state.h"
#include "gossip/base/duration.h"
#include "gossip/base/fd.h"

#define RESTART_MS 1000
#define WAIT_MS	   25000
#define STEP_MS	   5
/* A queue counts as removed only after this many checks, because a new queue
 * may not have been replicated to this node yet. */
#define MISSES_MAX 3

struct keeper {
	const char *workdir, *node_dir, *queue;
	pid_t worker, starter; /* child processes; 0 if not running */
	int worker_lock;
	struct job job;	   /* the job that the worker runs */
	bool has_restored; /* a base file was missing while the worker ran */
	/* The earliest times at which to restart the worker and the node. */
	uint64_t worker_ms, starter_ms;
	uint64_t busy_ms;  /* when a caller or a command was last seen */
	unsigned n_misses; /* consecutive checks that found no queue */
};

static void await_unlocked(const char *workdir, enum state_lock lock)
{
	for (int ms = 0; ms < WAIT_MS && state_lock_holder(workdir, lock) != 0;
	     ms += STEP_MS)
		poll(NULL, 0, STEP_MS);
}

static void signal_keeper(const char *workdir, int signo)
{
	pid_t pid = state_lock_holder(workdir, LOCK_KEEPER);

	if (pid != 0)
		kill(pid, signo);
}

static void remove_guest_queue(const char *workdir)
{
	char *queue = state_guest_queue(workdir);
	char *node_dir = state_node_dir(workdir);

	if (queue != NULL)
		workdir_remove_queue(workdir_path(node_dir, "mnt"), queue);
	free(node_dir);
	free(queue);
}

/* Return the path of queue, or NULL if the batch does not own it. free() releases
 * it. */
static char *own_queue_path(const char *workdir, const char *queue)
{
	char *node_dir = state_node_dir(workdir);
	char *own = state_guest_queue(workdir);
	char *path = own != NULL || !state_is_guest(workdir)
			     ? xasprintf("%s/mnt/queues/%s", node_dir, queue)
			     : NULL;

	free(own);
	free(node_dir);
	return path;
}

/* Enter STATE_KEPT, and stop the node. Remove the base files, because the next
 * run sends them again. */
static bool keep_for_retry(const char *workdir)
{
	if (state_move(workdir, STATE_KEPT) < 0)
		return true;
	state_touch(workdir);
	basefile_remove_all(workdir);
	return instance_stop(workdir, STOP_ORDERLY);
}

static bool remove_all(const char *workdir)
{
	/* All nodes of a delivered batch are stopping, so do not wait for
	 * another one to take over. */
	bool is_stopped = instance_stop(
		workdir, state_read(workdir) == STATE_DELIVERED ? STOP_NOW
								: STOP_ORDERLY);

	basefile_remove_all(workdir);
	/* If we are killed after this call, the remaining files are not
	 * mistaken for a node's state. */
	instance_invalidate_state(workdir);
	return is_stopped && workdir_remove(workdir) == 0;
}

/* ---- The keeper's process ---- */

static void forget_worker(struct keeper *k)
{
	close(k->worker_lock);
	job_finish(&k->job);
	k->worker = 0;
	k->has_restored = false;
}

static void stop_worker(struct keeper *k)
{
	if (k->worker == 0)
		return;
	workdir_end_child(k->worker, SIGQUIT);
	forget_worker(k);
}

/* Another batch that used the same file may have removed it when it ended. */
static void restore_base_files(struct keeper *k)
{
	for (size_t i = 0; i < k->job.paths.n; i++)
		if (!workdir_has(k->job.dir, k->job.paths.at[i].base))
			k->has_restored |=
				basefile_put_all(k->workdir, &k->job) == NULL;
}

/* The lock is taken before the state is read. So an agent that pauses the batch,
 * and then finds no lock, knows that nothing runs. */
static void start_worker(struct keeper *k)
{
	k->worker_lock = state_lock(k->workdir, LOCK_WORKERS);
	if (state_read(k->workdir) == STATE_RUNNING &&
	    job_load(k->workdir, &k->job))
		k->worker = job_spawn(&k->job, ROLE_WORKER, k->node_dir,
				      (int[]){0, 1, 2});
	if (k->worker <= 0)
		forget_worker(k);
	else
		restore_base_files(k);
}

static void reap_worker(struct keeper *k)
{
	char text[WORKDIR_VALUE_SIZE];
	int status = 0;

	if (waitpid(k->worker, &status, WNOHANG) == 0)
		return;
	status = proc_exit_status(status);
	/* A restored file may have been the missing program, so try again. */
	if (proc_is_unable(status) && !k->has_restored) {
		snprintf(text, sizeof(text), "%d", status);
		workdir_set(k->workdir, "unable", text);
	}
	forget_worker(k);
	k->worker_ms = boot_ms() + RESTART_MS;
}

static void supervise_worker(struct keeper *k)
{
	enum batch_state state = state_read(k->workdir);

	if (k->worker != 0) {
		restore_base_files(k);
		reap_worker(k);
	}
	if (state == STATE_PAUSED || state == STATE_NEW)
		stop_worker(k);
	/* Start no worker while the queue is missing, because it would recreate
	 * the queue. */
	if (state == STATE_RUNNING && k->worker == 0 && k->n_misses == 0 &&
	    boot_ms() >= k->worker_ms &&
	    keeper_unable_status(k->workdir) == 0 &&
	    instance_pid(k->node_dir) != 0 &&
	    instance_has_free_space(k->node_dir, WORK_FREE_MIB))
		start_worker(k);
}

static void supervise_node(struct keeper *k)
{
	static const struct instance_config config = {.is_batch = true,
						      .is_restart = true};

	if (k->starter > 0 && waitpid(k->starter, NULL, WNOHANG) == 0)
		return;
	k->starter = 0;
	if (boot_ms() < k->starter_ms ||
	    !workdir_has(k->workdir, "state/started") ||
	    instance_pid(k->workdir) != 0)
		return;
	k->starter = instance_start(k->workdir, &config, STDERR_FILENO);
	k->starter_ms = boot_ms() + RESTART_MS;
}

/* Return whether the batch's queue was removed from the ring of `up`. Check its
 * directory, because status/json may omit a batch that has no workers. */
static bool is_guest_queue_gone(const struct keeper *k)
{
	char *path = xasprintf("%s/mnt/queues/%s", k->node_dir, k->queue);
	bool is_gone = state_is_guest(k->workdir) && access(path, F_OK) < 0 &&
		       errno == ENOENT;

	free(path);
	return is_gone;
}

static void poll_queue(struct keeper *k)
{
	static const struct duration_rule rule = {SECOND_MS, 0, UINT64_MAX,
						  true};
	char why[GOSSIP_ERRMSG_SIZE];
	struct node_facts facts;
	json_t *status = NULL;

	instance_inspect(k->node_dir, &facts, &status);
	const json_t *queue = instance_queue(status, k->queue);

	if (facts.is_ready && queue == NULL && is_guest_queue_gone(k))
		k->n_misses++;
	else
		k->n_misses = 0;
	if (facts.is_ready && state_read(k->workdir) == STATE_RUNNING &&
	    keeper_is_closed(k->workdir, k->queue))
		state_move(k->workdir, STATE_PAUSED);
	if (queue != NULL) {
		const char *keep =
			nodes_word(json_object_get(queue, "policy"), "keep");
		uint64_t ms = state_keep_s(k->workdir) * SECOND_MS;

		duration_parse(keep, &rule, &ms, why);
		state_set_keep(k->workdir, ms / SECOND_MS);
		if (facts.is_ready && nodes_number(queue, "running") > 0)
			k->busy_ms = boot_ms();
		state_set_progress(k->workdir, state_progress_of(queue));
	}
	json_decref(status);
}

/* Return whether a `map` that was connected only to other hosts of the ring of
 * `up` has ended the batch. It cannot clean up this host, but it removes the
 * queue. */
static bool has_ended_elsewhere(const struct keeper *k)
{
	return k->n_misses >= MISSES_MAX;
}

static bool is_abandoned(struct keeper *k)
{
	if (state_lock_holder(k->workdir, LOCK_CALLERS) != 0) {
		k->busy_ms = boot_ms();
		k->n_misses = 0;
		return false;
	}
	enum batch_state state = state_read(k->workdir);

	state_touch(k->workdir);
	return (state != STATE_PAUSED && state != STATE_RUNNING) ||
	       has_ended_elsewhere(k) ||
	       (boot_ms() - k->busy_ms) / SECOND_MS >= state_keep_s(k->workdir);
}

/* Remove an abandoned batch, or keep a failed one for --retry-failed. Do
 * nothing if an agent has just connected; that agent starts another keeper. */
static void clean_up(const struct keeper *k)
{
	const char *workdir = k->workdir;
	enum batch_state state = state_read(workdir);

	if (state_try_lock(workdir, LOCK_CALLERS) < 0 && state != STATE_NEW)
		return;
	if (state == STATE_FAILED || state == STATE_KEPT) {
		keep_for_retry(workdir);
	} else {
		/* If the queue was already removed, a new run may be using its
		 * name. */
		if (!has_ended_elsewhere(k))
			remove_guest_queue(workdir);
		remove_all(workdir);
	}
}

[[noreturn]] static void main_loop(struct keeper *k, const sigset_t *signals)
{
	bool is_over = false;
	int signo = 0;

	while (signo != SIGTERM && !is_over) {
		supervise_node(k);
		supervise_worker(k);
		signo = sigtimedwait(signals, NULL, &(struct timespec){1, 0});
		if (signo < 0)
			poll_queue(k);
		is_over = signo != SIGTERM && is_abandoned(k);
	}
	if (state_read(k->workdir) == STATE_FAILED)
		poll_queue(k); /* record the final progress */
	stop_worker(k);
	if (k->starter > 0) {
		kill(-k->starter, SIGTERM);
		workdir_end_child(k->starter, SIGTERM);
	}
	if (state_read(k->workdir) == STATE_FAILED)
		poll_queue(k); /* record the final `keep` policy */
	if (is_over)
		clean_up(k);
	_exit(0);
}

static void close_standard_streams(void)
{
	int null = open("/dev/null", O_RDWR);

	for (int fd = 0; fd < 3; fd++)
		dup2(null, fd);
}

/* Set up and run the keeper process. Closing `ready` tells the agent that
 * LOCK_KEEPER is held. */
[[noreturn]] static void run_keeper(struct keeper *k, int ready)
{
	sigset_t signals;

	title_set("keeper");
	sigemptyset(&signals);
	sigaddset(&signals, SIGTERM);
	sigaddset(&signals, SIGUSR1);
	sigaddset(&signals, SIGCHLD);
	sigprocmask(SIG_BLOCK, &signals, NULL);
	close_standard_streams();
	dup2(ready, 3);
	fd_close_range(4, UINT_MAX);
	setenv(JOB_WORKDIR, k->workdir, 1);
	if (state_try_lock(k->workdir, LOCK_KEEPER) < 0 || chdir("/") < 0)
		_exit(0);
	/* systemd-tmpfiles skips locked directories. */
	flock(open(k->workdir, O_RDONLY | O_CLOEXEC), LOCK_SH | LOCK_NB);
	close(3);
	main_loop(k, &signals);
}

/* ---- For the agent ---- */

void keeper_start(const char *workdir, const char *node_dir, const char *queue)
{
	struct keeper k = {workdir, node_dir, queue, .busy_ms = boot_ms()};
	int ends[2];

	if (state_lock_holder(workdir, LOCK_KEEPER) != 0 ||
	    pipe2(ends, O_CLOEXEC) < 0)
		return;
	pid_t pid = fork();

	if (pid == 0) {
		if (setsid() >= 0 && fork() == 0)
			run_keeper(&k, ends[1]);
		_exit(0);
	}
	close(ends[1]);
	poll(&(struct pollfd){.fd = ends[0]}, 1, WAIT_MS);
	close(ends[0]);
	if (pid > 0)
		waitpid(pid, NULL, 0);
}

void keeper_wake(const char *workdir)
{
	signal_keeper(workdir, SIGUSR1);
}

unsigned keeper_unable_status(const char *workdir)
{
	char text[WORKDIR_VALUE_SIZE];

	workdir_get(workdir, "unable", text);
	return (unsigned)strtoul(text, NULL, 10);
}

void keeper_forget_unable(const char *workdir)
{
	unlink(workdir_path(workdir, "unable"));
}

void keeper_begin_pause(const char *workdir)
{
	enum batch_state state = state_read(workdir);

	if (state == STATE_NEW || state == STATE_KEPT)
		return;
	if (state_is_legacy(workdir))
		keeper_stop(workdir);
	if (state_move(workdir, STATE_PAUSED) < 0)
		keeper_stop(workdir);
	keeper_wake(workdir);
}

void keeper_pause(const char *workdir)
{
	keeper_begin_pause(workdir);
	await_unlocked(workdir, LOCK_WORKERS);
}

void keeper_await_paused(const char *workdir, void (*on_wait)(void *data),
			 void *data)
{
	for (unsigned ms = STEP_MS;
	     ms < WAIT_MS && state_read(workdir) == STATE_PAUSED &&
	     state_lock_holder(workdir, LOCK_WORKERS) != 0;
	     ms += STEP_MS) {
		poll(NULL, 0, STEP_MS);
		if (on_wait != NULL && ms % SECOND_MS == 0)
			on_wait(data);
	}
}

void keeper_set_closed(const char *workdir, const char *queue, bool is_closed)
{
	char *path = own_queue_path(workdir, queue);

	/* Ignore errors: the agent's next report shows whether the queue is
	 * closed. */
	if (path != NULL)
		setxattr(path, "user.ring.closed", is_closed ? "1" : "0", 1, 0);
	free(path);
}

bool keeper_is_closed(const char *workdir, const char *queue)
{
	char *path = own_queue_path(workdir, queue), value = '0';

	if (path != NULL)
		getxattr(path, "user.ring.closed", &value, 1);
	free(path);
	return value == '1';
}

void keeper_stop(const char *workdir)
{
	signal_keeper(workdir, SIGTERM);
	await_unlocked(workdir, LOCK_KEEPER);
}

bool keeper_keep_for_retry(const char *workdir)
{
	keeper_stop(workdir);
	return keep_for_retry(workdir);
}

void keeper_reset(const char *workdir)
{
	keeper_stop(workdir);
	instance_stop(workdir, STOP_ORDERLY);
	instance_invalidate_state(workdir);
	workdir_remove(workdir_path(workdir, "state"));
	unlink(workdir_path(workdir, "options"));
	state_move(workdir, STATE_NEW);
}

bool keeper_remove_batch(const char *workdir)
{
	keeper_stop(workdir);
	remove_guest_queue(workdir);
	return remove_all(workdir);
}

bool keeper_remove_guest_batches(const char *workdir, const char *node_dir)
{
	struct strings others = {0};
	bool are_gone = true;

	workdir_list_others(workdir, &others);
	for (size_t i = 0; i < others.n; i++) {
		const char *other = others.at[i].base;
		char *dir = state_node_dir(other);

		if (strcmp(dir, node_dir) == 0 &&
		    state_lock_holder(other, LOCK_CALLERS) == 0) {
			keeper_stop(other);
			are_gone &=
				!workdir_has(other, ".") || remove_all(other);
		}
		free(dir);
	}
	strings_finish(&others);
	return are_gone;
}

void keeper_remove_expired(const char *workdir)
{
	struct strings others = {0};

	workdir_list_others(workdir, &others);
	for (size_t i = 0; i < others.n; i++) {
		const char *other = others.at[i].base;

		if (state_is_expired(other) &&
		    state_lock_holder(other, LOCK_KEEPER) == 0 &&
		    state_lock_holder(other, LOCK_CALLERS) == 0)
			remove_all(other);
	}
	strings_finish(&others);
}
