/* SPDX-License-Identifier: MIT */
#include "fs/front/silence.h"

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

/* Silence is measured by counting checks rather than by the clock, because this
 * process may itself have been suspended. */
#define LOOK_MS	      250
#define LOOKS_TO_HANG 20   /* a silence so long is reported, or ends the time */
#define LOOKS_TO_OBEY 4	   /* ... is enough after a signal */
#define FIRST_MS      1000 /* most verbs end before their first question */
#define PAUSE_MS      5000 /* between two questions */
#define DROP_MS	      200  /* for the children to close their streams */
#define STREAMS_MAX   256  /* a caller's descriptors are below this */

/* What the user's process shares with its children. */
struct order {
	_Atomic uint64_t end_ms;
	atomic_int signo;
	sem_t changed;
	sem_t drop; /* posted when the verb gives up */
};

static struct silence {
	pid_t owner; /* the process that watches */
	char name[64], dir[4096];
	struct order *order; /* NULL: nobody watches */
	atomic_bool is_asking, has_ended, lacks_front;
	int signo;
} silence;

struct start {
	void (*run)(void);
	sem_t has_begun;
};

static void *begin(void *data)
{
	struct start *s = data;
	void (*run)(void) = s->run;

	sem_post(&s->has_begun);
	run();
	return NULL;
}

/* The thread takes no signals. It has begun when this returns, so that a fork
 * does not copy a lock that a sanitizer holds for its start. */
static bool start_thread(void (*run)(void))
{
	struct start s = {.run = run};
	sigset_t all, was;
	pthread_t thread;

	sem_init(&s.has_begun, 0, 0);
	sigfillset(&all);
	pthread_sigmask(SIG_BLOCK, &all, &was);
	bool is_started = pthread_create(&thread, NULL, begin, &s) == 0;

	while (is_started && sem_wait(&s.has_begun) < 0)
		continue;
	if (is_started)
		pthread_detach(thread);
	pthread_sigmask(SIG_SETMASK, &was, NULL);
	sem_destroy(&s.has_begun);
	return is_started;
}

/* ---- Watching ---- */

/* One request, which the kernel never caches, and the daemon answers at once.
 * While the daemon has not read it, it does not keep this process from ending. */
static void ask(void)
{
	struct statfs st;

	statfs(silence.dir, &st);
	silence.is_asking = false;
}

/* The message is dropped if it would have to wait for its reader. */
static void say(const char *what)
{
	struct pollfd room = {.fd = STDERR_FILENO, .events = POLLOUT};
	char line[256];
	int n = snprintf(line, sizeof(line), "ringfs: %s: %s\n", silence.name,
			 what);

	if (silence.name[0] != '\0' && poll(&room, 1, 0) > 0)
		write_all(STDERR_FILENO, line, (size_t)n);
}

/* Wait until the next question is due, which a new order may bring forward. */
static void rest(uint64_t due_ms)
{
	for (;;) {
		uint64_t now_ms = boot_ms();
		uint64_t end_ms = least(due_ms, silence.order->end_ms);
		struct timespec until;

		if (now_ms >= end_ms)
			return;
		clock_gettime(CLOCK_REALTIME, &until);
		uint64_t ns =
			(uint64_t)until.tv_nsec + (end_ms - now_ms) * 1000000;

		until.tv_sec += (time_t)(ns / 1000000000);
		until.tv_nsec = (long)(ns % 1000000000);
		sem_timedwait(&silence.order->changed, &until);
	}
}

static bool must_end(unsigned n_looks)
{
	if (boot_ms() < silence.order->end_ms)
		return false;
	silence.signo = silence.order->signo;
	return n_looks >= (silence.signo != 0 ? LOOKS_TO_OBEY : LOOKS_TO_HANG);
}

/* Ask once, and wait for the answer. Returns false if the verb gives up. */
static bool is_answered(void)
{
	unsigned n_looks = 0;

	silence.is_asking = true;
	if (!start_thread(ask))
		silence.is_asking = false;
	for (poll(NULL, 0, LOOK_MS); silence.is_asking;
	     poll(NULL, 0, LOOK_MS)) {
		if (must_end(++n_looks))
			return false;
		if (n_looks == LOOKS_TO_HANG)
			say(silence.lacks_front
				    ? "the daemon does not answer; waiting for "
				      "it, perhaps even after a signal, "
				      "because the wait is interruptible only "
				      "if output goes to a pipe or terminal"
				    : "the daemon does not answer; waiting for "
				      "it");
	}
	return true;
}

static void watch(void)
{
	for (rest(boot_ms() + FIRST_MS); is_answered();)
		rest(boot_ms() + PAUSE_MS);
	say(silence.signo != 0
		    ? "the daemon does not answer; not waiting for it"
		    : "timed out, and the daemon does not answer");
	sem_post(&silence.order->drop);
	poll(NULL, 0, DROP_MS);
	silence.has_ended = true;
	kill(silence.owner, SIGCHLD);
}

void silence_watch(const char *name, const char *dir)
{
	if (silence.owner == getpid())
		return;
	struct order *order = mmap(NULL, sizeof(*order), PROT_READ | PROT_WRITE,
				   MAP_SHARED | MAP_ANONYMOUS, -1, 0);

	order = mem_check(order != MAP_FAILED ? order : NULL);
	order->end_ms = UINT64_MAX;
	sem_init(&order->changed, 1, 0);
	sem_init(&order->drop, 1, 0);
	silence = (struct silence){.owner = getpid(), .order = order};
	(void)snprintf(silence.name, sizeof(silence.name), "%s",
		       name != NULL ? name : "");
	(void)snprintf(silence.dir, sizeof(silence.dir), "%s", dir);
	start_thread(watch);
}

void silence_lacks_front(void)
{
	silence.lacks_front = true;
}

void silence_ends_at(uint64_t end_ms, int signo)
{
	assert(silence.order != NULL);
	silence.order->signo = signo;
	if (atomic_exchange(&silence.order->end_ms, end_ms) > end_ms)
		sem_post(&silence.order->changed);
}

bool silence_has_ended(int *signo)
{
	if (!silence.has_ended)
		return false;
	*signo = silence.signo;
	return true;
}

/* ---- The caller's streams ---- */

/* Our own pipes are closed on exec. A descriptor is asked nothing that would
 * reach its file system. */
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

static void guard(void)
{
	while (sem_wait(&silence.order->drop) < 0)
		continue;
	sem_post(&silence.order->drop); /* for the next process */
	silence_drop_streams();
}

void silence_guard_streams(void)
{
	assert(silence.order != NULL);
	start_thread(guard);
}
