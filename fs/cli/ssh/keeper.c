/* SPDX-License-Identifier: MIT */
#include "fs/cli/ssh/keeper.h"

#include <fcntl.h>
#include <glob.h>
#include <poll.h>
#include <signal.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "fs/cli/cli.h"
#include "fs/cli/nodes.h"
#include "fs/cli/ssh/basefile.h"
#include "fs/cli/ssh/job.h"
#include "fs/cli/ssh/instance.h"
#include "fs/cli/ssh/place.h"
#include "gossip/base/duration.h"
#include "gossip/base/fd.h"

#define KEEP_MS	   (7 * DAY_MS) /* until the queue has said otherwise */
#define RESTART_MS 1000
#define WAIT_MS	   25000
#define STEP_MS	   5

struct keeper {
	const char *place, *node_dir, *queue;
	pid_t worker, starter; /* 0: none */
	int worker_lock;
	struct job job;			/* of the worker */
	struct stat job_is;		/* its file */
	uint64_t worker_ms, starter_ms; /* neither is started again before */
	uint64_t busy_ms, keep_ms;
};

static void await_unlocked(const char *place, const char *name)
{
	for (int ms = 0; ms < WAIT_MS && place_holder(place, name) != 0;
	     ms += STEP_MS)
		poll(NULL, 0, STEP_MS);
}

static void signal_keeper(const char *place, int signo)
{
	pid_t pid = place_holder(place, "keeper");

	if (pid != 0)
		kill(pid, signo);
}

static void remove_queue(const char *place)
{
	struct text guest = {0}, said = {0};

	cli_read_file(AT_FDCWD, place_path(place, "guest"), &guest);
	char *mount = guest.base;
	const char *queue = strsep(&mount, "/");

	if (mount != NULL && queue[0] != '\0')
		place_run((const char *[]){"ringfs", "queue", "--remove",
					   "--force", "-m", mount, "--", queue,
					   NULL},
			  &said);
	text_finish(&said);
	text_finish(&guest);
}

static bool remove_all(const char *place)
{
	bool is_stopped = instance_stop(place);

	basefile_remove_all(place);
	/* What is left if we are killed now is no state of a ring. */
	instance_disown(place);
	return is_stopped && place_remove(place) == 0;
}

/* ---- The keeper's process ---- */

static void forget_worker(struct keeper *k)
{
	close(k->worker_lock);
	job_finish(&k->job);
	k->worker = 0;
}

static void stop_worker(struct keeper *k)
{
	if (k->worker == 0)
		return;
	place_end_child(k->worker, SIGQUIT);
	forget_worker(k);
}

/* The lock is taken before the job is read: who removes the job and then finds
 * no lock knows that nothing runs. */
static void start_worker(struct keeper *k)
{
	k->worker_lock = place_lock(k->place, "workers", F_WRLCK);
	if (stat(place_path(k->place, "job"), &k->job_is) == 0 &&
	    job_load(k->place, &k->job))
		k->worker = job_spawn(&k->job, ROLE_WORKER, k->node_dir,
				      (int[]){0, 1, 2});
	if (k->worker <= 0)
		forget_worker(k);
}

static void tend_worker(struct keeper *k)
{
	struct stat st;
	bool is_wanted = stat(place_path(k->place, "job"), &st) == 0 &&
			 instance_has_room(k->node_dir, WORK_ROOM_MIB);

	if (k->worker != 0 && waitpid(k->worker, NULL, WNOHANG) != 0) {
		forget_worker(k);
		k->worker_ms = boot_ms() + RESTART_MS;
	}
	if (!is_wanted || st.st_ino != k->job_is.st_ino ||
	    st.st_mtime != k->job_is.st_mtime)
		stop_worker(k);
	if (is_wanted && k->worker == 0 && boot_ms() >= k->worker_ms &&
	    instance_pid(k->node_dir) != 0)
		start_worker(k);
	/* Another batch with the same file may have ended. */
	for (size_t i = 0; k->worker != 0 && i < k->job.paths.n; i++)
		if (!place_has(k->job.dir, k->job.paths.at[i].base))
			basefile_put_all(k->place, &k->job);
}

static void tend_node(struct keeper *k)
{
	static const struct instance_wish wish = {.is_batch = true,
						  .is_restart = true};

	if (k->starter > 0 && waitpid(k->starter, NULL, WNOHANG) == 0)
		return;
	k->starter = 0;
	if (boot_ms() < k->starter_ms ||
	    !place_has(k->place, "state/started") ||
	    instance_pid(k->place) != 0)
		return;
	k->starter = instance_start(k->place, &wish, STDERR_FILENO);
	k->starter_ms = boot_ms() + RESTART_MS;
}

static void look_at_queue(struct keeper *k)
{
	static const struct duration_rule rule = {SECOND_MS, 0, UINT64_MAX,
						  true};
	char why[GOSSIP_ERRMSG_SIZE];
	struct node_facts facts;
	json_t *status = NULL;

	instance_look(k->node_dir, &facts, &status);
	const json_t *queues = json_object_get(status, "queues");

	for (size_t i = 0; i < json_array_size(queues); i++) {
		const json_t *queue = json_array_get(queues, i);
		char *name = nodes_name(queue);

		if (strcmp(name, k->queue) == 0) {
			duration_parse(
				nodes_word(json_object_get(queue, "policy"),
					   "keep"),
				&rule, &k->keep_ms, why);
			if (facts.is_ready &&
			    nodes_number(queue, "running") > 0)
				k->busy_ms = boot_ms();
		}
		free(name);
	}
	json_decref(status);
}

static bool is_abandoned(struct keeper *k)
{
	if (place_holder(k->place, "callers") != 0) {
		k->busy_ms = boot_ms();
		return false;
	}
	/* The sweep of other batches goes by this time. */
	utimensat(AT_FDCWD, place_path(k->place, "callers"), NULL, 0);
	return place_has(k->place, "over") || !place_has(k->place, "keeper") ||
	       boot_ms() - k->busy_ms > k->keep_ms;
}

static _Noreturn void keep(struct keeper *k, const sigset_t *signals)
{
	bool is_over = false;
	int signo = 0;

	while (signo != SIGTERM && !is_over) {
		tend_node(k);
		tend_worker(k);
		signo = sigtimedwait(signals, NULL, &(struct timespec){1, 0});
		if (signo < 0)
			look_at_queue(k);
		is_over = signo != SIGTERM && is_abandoned(k);
	}
	stop_worker(k);
	if (k->starter > 0) {
		kill(-k->starter, SIGTERM);
		place_end_child(k->starter, SIGTERM);
	}
	if (is_over) {
		remove_queue(k->place);
		remove_all(k->place);
	}
	_exit(0);
}

/* The caller's pipe is closed once the lock is held. */
static _Noreturn void be_keeper(struct keeper *k, int ready)
{
	struct flock lock = {.l_type = F_WRLCK};
	sigset_t signals;

	sigemptyset(&signals);
	sigaddset(&signals, SIGTERM);
	sigaddset(&signals, SIGUSR1);
	sigaddset(&signals, SIGCHLD);
	sigprocmask(SIG_BLOCK, &signals, NULL);
	int null = open("/dev/null", O_RDWR);

	for (int fd = 0; fd < 3; fd++)
		dup2(null, fd);
	dup2(ready, 3);
	fd_close_range(4, UINT_MAX);
	int fd = open(place_path(k->place, "keeper"),
		      O_RDWR | O_CREAT | O_CLOEXEC, 0600);

	if (fcntl(fd, F_SETLK, &lock) < 0 || chdir("/") < 0)
		_exit(0);
	/* systemd-tmpfiles cleans no directory that is locked. */
	flock(open(k->place, O_RDONLY | O_CLOEXEC), LOCK_SH | LOCK_NB);
	close(3);
	keep(k, &signals);
}

/* ---- For the agent ---- */

void keeper_start(const char *place, const char *node_dir, const char *queue)
{
	struct keeper k = {place, node_dir, queue, .busy_ms = boot_ms(),
			   .keep_ms = KEEP_MS};
	int ends[2];

	if (place_holder(place, "keeper") != 0 || pipe2(ends, O_CLOEXEC) < 0)
		return;
	pid_t pid = fork();

	if (pid == 0) {
		if (setsid() >= 0 && fork() == 0)
			be_keeper(&k, ends[1]);
		_exit(0);
	}
	close(ends[1]);
	poll(&(struct pollfd){.fd = ends[0]}, 1, WAIT_MS);
	close(ends[0]);
	if (pid > 0)
		waitpid(pid, NULL, 0);
}

void keeper_wake(const char *place)
{
	signal_keeper(place, SIGUSR1);
}

void keeper_pause(const char *place)
{
	unlink(place_path(place, "job"));
	keeper_wake(place);
	await_unlocked(place, "workers");
}

bool keeper_clear(const char *place)
{
	signal_keeper(place, SIGTERM);
	await_unlocked(place, "keeper");
	remove_queue(place);
	return remove_all(place);
}

void keeper_sweep(const char *place)
{
	char *pattern = xasprintf("%.*s-????????????",
				  (int)(strrchr(place, '-') - place), place);
	glob_t found = {0};

	glob(pattern, GLOB_NOSORT, NULL, &found);
	for (size_t i = 0; i < found.gl_pathc; i++) {
		const char *other = found.gl_pathv[i];
		struct stat st;

		if (strcmp(other, place) != 0 && lstat(other, &st) == 0 &&
		    S_ISDIR(st.st_mode) && st.st_uid == geteuid() &&
		    stat(place_path(other, "callers"), &st) == 0 &&
		    time(NULL) - st.st_mtime > (time_t)(KEEP_MS / SECOND_MS) &&
		    place_holder(other, "keeper") == 0 &&
		    place_holder(other, "callers") == 0)
			remove_all(other);
	}
	globfree(&found);
	free(pattern);
}
