/* SPDX-License-Identifier: MIT */
#include "fs/cli/front/silence.h"

#include <assert.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/vfs.h>
#include <time.h>
#include <unistd.h>

#include "gossip/base/util.h"

/* The time without a reply is measured by counting checks rather than by the clock,
 * because this process may itself have been suspended. */
#define CHECK_MS 250
/* After this many checks without a reply, print a warning. If the subcommand's
 * timeout has expired, give up instead. */
#define CHECKS_UNTIL_HUNG 20
/* After a termination signal, this many checks are enough to give up. */
#define CHECKS_AFTER_SIGNAL 4
/* The delay before the first ping. Most subcommands have exited by then. */
#define FIRST_PING_MS	 1000
#define PING_INTERVAL_MS 5000 /* between two pings */
#define DROP_MS		 200  /* time for children to close streams */
#define STREAMS_MAX	 256  /* only lower descriptors are closed */

/* Memory that the watching process shares with its children, so that any of them can
 * set the deadline. */
struct shared {
	_Atomic uint64_t end_ms;
	atomic_int signo;
	sem_t changed;
	sem_t drop; /* posted when the subcommand gives up */
};

static struct silence {
	pid_t owner; /* the process that watches */
	char name[64], dir[4096];
	struct shared *shared; /* NULL before silence_watch() */
	atomic_bool is_ping_pending, has_ended, lacks_front;
	int signo;
} silence;

struct start {
	void (*run)(void);
	sem_t has_begun;
};

static void *thread_main(void *data)
{
	struct start *s = data;
	void (*run)(void) = s->run;

	sem_post(&s->has_begun);
	run();
	return NULL;
}

/* Call run() in a detached thread that blocks all signals. Wait until the thread has
 * started, so that a later fork(2) cannot copy a lock that a sanitizer holds during
 * thread startup. Returns false if no thread can be created. */
static bool start_thread(void (*run)(void))
{
	struct start s = {.run = run};
	sigset_t all, was;
	pthread_t thread;

	sem_init(&s.has_begun, 0, 0);
	sigfillset(&all);
	pthread_sigmask(SIG_BLOCK, &all, &was);
	bool is_started = pthread_create(&thread, NULL, thread_main, &s) == 0;

	while (is_started && sem_wait(&s.has_begun) < 0)
		continue;
	if (is_started)
		pthread_detach(thread);
	pthread_sigmask(SIG_SETMASK, &was, NULL);
	sem_destroy(&s.has_begun);
	return is_started;
}

/* ---- Watching ---- */

/* Ping the daemon with statfs(2), which the kernel never caches and the daemon answers
 * immediately. As long as the daemon has not read the request, this process can still
 * exit. */
static void ping_daemon(void)
{
	struct statfs st;

	statfs(silence.dir, &st);
	silence.is_ping_pending = false;
}

/* Print a message on stderr. Drop it if the write would block. */
static void print_message(const char *what)
{
	struct pollfd writable = {.fd = STDERR_FILENO, .events = POLLOUT};
	char line[256];
	int n = snprintf(line, sizeof(line), "ringfs: %s: %s\n", silence.name,
			 what);

	if (silence.name[0] != '\0' && poll(&writable, 1, 0) > 0)
		write_all(STDERR_FILENO, line, (size_t)n);
}

/* Sleep until due_ms, or until the deadline from silence_ends_at() if that is earlier. */
static void sleep_until(uint64_t due_ms)
{
	for (;;) {
		uint64_t now_ms = boot_ms();
		uint64_t end_ms = least(due_ms, silence.shared->end_ms);
		struct timespec until;

		if (now_ms >= end_ms)
			return;
		clock_gettime(CLOCK_MONOTONIC, &until);
		uint64_t ns =
			(uint64_t)until.tv_nsec + (end_ms - now_ms) * 1000000;

		until.tv_sec += (time_t)(ns / 1000000000);
		until.tv_nsec = (long)(ns % 1000000000);
		sem_clockwait(&silence.shared->changed, CLOCK_MONOTONIC,
			      &until);
	}
}

static bool must_give_up(unsigned n_checks)
{
	if (boot_ms() < silence.shared->end_ms)
		return false;
	silence.signo = silence.shared->signo;
	return n_checks >=
	       (silence.signo != 0 ? CHECKS_AFTER_SIGNAL : CHECKS_UNTIL_HUNG);
}

/* Ping the daemon once, and wait for the reply. Returns false if the subcommand must
 * give up. */
static bool ping_and_wait(void)
{
	unsigned n_checks = 0;

	silence.is_ping_pending = true;
	if (!start_thread(ping_daemon))
		silence.is_ping_pending = false;
	for (poll(NULL, 0, CHECK_MS); silence.is_ping_pending;
	     poll(NULL, 0, CHECK_MS)) {
		if (must_give_up(++n_checks))
			return false;
		if (n_checks == CHECKS_UNTIL_HUNG)
			print_message(
				silence.lacks_front
					? "the daemon does not answer; waiting "
					  "for "
					  "it, perhaps even after a signal, "
					  "because the wait is interruptible "
					  "only "
					  "if output goes to a pipe or terminal"
					: "the daemon does not answer; waiting "
					  "for "
					  "it");
	}
	return true;
}

static void watch_daemon(void)
{
	for (sleep_until(boot_ms() + FIRST_PING_MS); ping_and_wait();)
		sleep_until(boot_ms() + PING_INTERVAL_MS);
	print_message(silence.signo != 0
			      ? "the daemon does not answer; not waiting for it"
			      : "timed out, and the daemon does not answer");
	sem_post(&silence.shared->drop);
	poll(NULL, 0, DROP_MS);
	silence.has_ended = true;
	kill(silence.owner, SIGCHLD);
}

void silence_watch(const char *name, const char *dir)
{
	if (silence.owner == getpid())
		return;
	struct shared *shared =
		mmap(NULL, sizeof(*shared), PROT_READ | PROT_WRITE,
		     MAP_SHARED | MAP_ANONYMOUS, -1, 0);

	shared = mem_check(shared != MAP_FAILED ? shared : NULL);
	shared->end_ms = UINT64_MAX;
	sem_init(&shared->changed, 1, 0);
	sem_init(&shared->drop, 1, 0);
	silence = (struct silence){.owner = getpid(), .shared = shared};
	(void)snprintf(silence.name, sizeof(silence.name), "%s",
		       name != NULL ? name : "");
	(void)snprintf(silence.dir, sizeof(silence.dir), "%s", dir);
	start_thread(watch_daemon);
}

void silence_lacks_front(void)
{
	silence.lacks_front = true;
}

void silence_ends_at(uint64_t end_ms, int signo)
{
	assert(silence.shared != NULL);
	silence.shared->signo = signo;
	if (atomic_exchange(&silence.shared->end_ms, end_ms) > end_ms)
		sem_post(&silence.shared->changed);
}

bool silence_has_ended(int *signo)
{
	if (!silence.has_ended)
		return false;
	*signo = silence.signo;
	return true;
}

/* ---- The caller's streams ---- */

/* A pipe without FD_CLOEXEC was inherited, because all of our own have that flag. Use
 * fcntl(2) to recognize pipes, since fstat(2) could block on the hung mount. */
void silence_drop_streams(void)
{
	int null = open("/dev/null", O_RDWR | O_CLOEXEC);

	for (int fd = 0; null >= 0 && fd < STREAMS_MAX; fd++)
		if (fd <= STDERR_FILENO ||
		    (fcntl(fd, F_GETFD) == 0 && fcntl(fd, F_GETPIPE_SZ) >= 0))
			dup2(null, fd);
	if (null >= 0)
		close(null);
}

static void drop_streams_on_give_up(void)
{
	while (sem_wait(&silence.shared->drop) < 0)
		continue;
	sem_post(&silence.shared->drop); /* wake the next child */
	silence_drop_streams();
}

void silence_guard_streams(void)
{
	assert(silence.shared != NULL);
	start_thread(drop_streams_on_give_up);
}
