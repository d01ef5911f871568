/* SPDX-License-Identifier: MIT */
#include "gossip/base/apart.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdbool.h>
#include <string.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "gossip/base/fd.h"
#include "gossip/base/mem.h"

#define WAIT_S	3 /* a flush may take a second on a busy machine */
#define STEP_MS 5 /* between two checks of a child */

struct start {
	void *(*run)(void *arg);
	void *arg;
};

static void *begin(void *arg)
{
	struct start start = *(struct start *)arg;

	free(arg);
	fd_unshare_below(STDERR_FILENO + 1);
	return start.run(start.arg);
}

int apart_start(pthread_t *out, void *(*run)(void *arg), void *arg)
{
	struct start *start = xmalloc(sizeof(*start));
	sigset_t all, former;

	*start = (struct start){run, arg};
	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &former);
	int rc = -pthread_create(out, NULL, begin, start);
	pthread_sigmask(SIG_SETMASK, &former, NULL);
	if (rc != 0)
		free(start);
	return rc;
}

struct task {
	int (*work)(const void *arg);
	size_t size;
	char arg[];
};

static struct {
	pthread_mutex_t lock;
	pthread_cond_t ended;
	bool is_busy;
	struct task *task; /* the last one, until a caller has its result */
	int rc;		   /* of the last task */
} the_thread = {
	.lock = PTHREAD_MUTEX_INITIALIZER,
	.ended = PTHREAD_COND_INITIALIZER,
};

static void *do_task(void *arg)
{
	struct task *task = arg;

	pthread_setname_np(pthread_self(), "ringfs-file");
	int rc = task->work(task->arg);

	pthread_mutex_lock(&the_thread.lock);
	the_thread.rc = rc;
	the_thread.is_busy = false;
	pthread_cond_signal(&the_thread.ended);
	pthread_mutex_unlock(&the_thread.lock);
	return NULL;
}

/* Call this with the lock, while no task runs. */
static void forget_task(void)
{
	struct task *task = the_thread.task;

	if (task != NULL)
		explicit_bzero(task->arg, task->size);
	free(task);
	the_thread.task = NULL;
}

/* Call this with the lock. */
static int wait_for_task(void)
{
	struct timespec until;
	int rc = 0;

	clock_gettime(CLOCK_MONOTONIC, &until);
	until.tv_sec += WAIT_S;
	while (the_thread.is_busy && rc == 0)
		rc = -pthread_cond_clockwait(&the_thread.ended,
					     &the_thread.lock, CLOCK_MONOTONIC,
					     &until);
	if (the_thread.is_busy)
		return rc;
	forget_task();
	return the_thread.rc;
}

/* Call this with the lock. */
static int start_task(int (*work)(const void *arg), const void *arg,
		      size_t size)
{
	struct task *task = xmalloc(sizeof(*task) + size);
	pthread_t thread;

	task->work = work;
	task->size = size;
	memcpy(task->arg, arg, size);
	forget_task();
	the_thread.task = task;
	int rc = apart_start(&thread, do_task, task);

	the_thread.is_busy = rc == 0;
	if (rc == 0)
		pthread_detach(thread);
	else
		forget_task();
	return rc;
}

/* Call this with the lock, while no task runs. */
static int run_task(int (*work)(const void *arg), const void *arg, size_t size)
{
	const struct task *late = the_thread.task;
	bool is_repeated = late != NULL && late->work == work &&
			   late->size == size &&
			   memcmp(late->arg, arg, size) == 0;

	if (is_repeated && the_thread.rc == 0) {
		forget_task();
		return 0;
	}
	int rc = start_task(work, arg, size);

	if (rc != 0)
		return rc;
	/* Work that has failed late would stop the loop at each attempt. */
	return is_repeated ? the_thread.rc : wait_for_task();
}

int apart_run(int (*work)(const void *arg), const void *arg, size_t size)
{
	pthread_mutex_lock(&the_thread.lock);
	int rc = the_thread.is_busy ? -ETIMEDOUT : run_task(work, arg, size);

	pthread_mutex_unlock(&the_thread.lock);
	return rc;
}

int apart_in_child(int (*f)(const char *dir), const char *dir, int wait_ms)
{
	int status;
	pid_t pid = fork();

	if (pid < 0)
		return -errno;
	if (pid == 0)
		_exit(f(dir));
	for (int ms = 0; ms < wait_ms; ms += STEP_MS) {
		pid_t ended = waitpid(pid, &status, WNOHANG);

		if (ended == pid)
			return WIFEXITED(status) ? WEXITSTATUS(status) : -EINTR;
		if (ended < 0 && errno != EINTR)
			return -errno;
		poll(NULL, 0, STEP_MS);
	}
	kill(pid, SIGKILL);
	return -ETIMEDOUT;
}
