/* SPDX-License-Identifier: MIT */
#include "fs/cli/run/relay.h"

#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "gossip/base/buf.h"
#include "gossip/base/util.h"

#define STALL_MS 1000

static struct relay {
	pthread_mutex_t lock; /* protects queue */
	pthread_cond_t filled;
	/* Entries of: descriptor u8 | data, as written by buf_chunk(). */
	struct buf queue;
	atomic_size_t backlog; /* bytes queued or being written */
	int progress;	       /* eventfd */
	bool has_thread;
} relay;

/* Output that cannot be written is dropped: there is nowhere to report the
 * error. */
static void write_blocking(int fd, const char *bytes, size_t n)
{
	struct pollfd room = {.fd = fd, .events = POLLOUT};

	while (n > 0) {
		/* Write small pieces, so that relay_flush() sees progress even
		 * with a slow reader. */
		ssize_t got = write(fd, bytes, least(n, PIPE_BUF));

		if (got < 0 && (errno == EAGAIN || errno == EINTR)) {
			poll(&room, 1, -1);
			continue;
		}
		size_t done = got < 0 ? n : (size_t)got;

		bytes += done;
		n -= done;
		relay.backlog -= done;
		eventfd_write(relay.progress, 1);
	}
}

static void *writer_thread_main(void *data)
{
	for (;;) {
		pthread_mutex_lock(&relay.lock);
		while (relay.queue.len == 0)
			pthread_cond_wait(&relay.filled, &relay.lock);
		struct buf taken = relay.queue;

		relay.queue = (struct buf){0};
		pthread_mutex_unlock(&relay.lock);
		for (struct bytes_in in = bytes_in_of(taken.base, taken.len);
		     bytes_left(&in) > 0;) {
			int fd = bytes_u8(&in);
			struct bytes_in chunk = bytes_chunk(&in);

			write_blocking(fd, (const char *)chunk.at,
				       bytes_left(&chunk));
		}
		free(taken.base);
	}
	return data;
}

/* The thread blocks signals, so that the main thread receives them. With
 * SIGTTOU blocked, a terminal does not stop the worker for writing from the
 * background. */
static bool start_thread(void)
{
	sigset_t all, was;
	pthread_t thread;

	sigfillset(&all);
	pthread_sigmask(SIG_BLOCK, &all, &was);
	int rc = pthread_create(&thread, NULL, writer_thread_main, NULL);

	pthread_sigmask(SIG_SETMASK, &was, NULL);
	return rc == 0 && pthread_detach(thread) == 0;
}

void relay_put_to(int fd, const char *bytes, size_t n)
{
	if (!relay.has_thread)
		relay.has_thread = start_thread();
	relay.backlog += n;
	if (!relay.has_thread) {
		/* No thread, probably because of RLIMIT_NPROC. */
		write_blocking(fd, bytes, n);
		return;
	}
	pthread_mutex_lock(&relay.lock);
	buf_u8(&relay.queue, (uint8_t)fd);
	buf_chunk(&relay.queue, bytes, n);
	pthread_cond_signal(&relay.filled);
	pthread_mutex_unlock(&relay.lock);
}

void relay_put(const char *bytes, size_t n)
{
	relay_put_to(STDERR_FILENO, bytes, n);
}

static ssize_t on_stderr_write(void *data, const char *bytes, size_t n)
{
	(void)data;
	relay_put(bytes, n);
	return (ssize_t)n;
}

void relay_start(void)
{
	FILE *stream = fopencookie(
		NULL, "w", (cookie_io_functions_t){.write = on_stderr_write});

	relay = (struct relay){.lock = PTHREAD_MUTEX_INITIALIZER,
			       .filled = PTHREAD_COND_INITIALIZER,
			       .progress =
				       eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)};
	if (stream != NULL && setvbuf(stream, NULL, _IOLBF, 0) == 0)
		stderr = stream;
}

size_t relay_backlog(void)
{
	return relay.backlog;
}

int relay_progress_fd(void)
{
	eventfd_t n;

	if (relay.backlog > 0)
		eventfd_read(relay.progress, &n);
	return relay.progress;
}

void relay_flush(int hurry)
{
	struct pollfd p[] = {{.fd = relay.progress, .events = POLLIN},
			     {.fd = hurry, .events = POLLIN}};

	for (relay_progress_fd(); relay.backlog > 0; relay_progress_fd()) {
		if (poll(p, 2, p[1].fd < 0 ? STALL_MS : -1) == 0)
			return;
		if (p[1].revents != 0)
			p[1].fd = -1;
	}
}
