/* SPDX-License-Identifier: MIT */
/* Loaded into a daemon: each turn of its loop that takes a millisecond or more
 * appends a line to the file RINGFS_TURNS, with its processor time in
 * microseconds. Unlike a caller's wait, that does not depend on what else the
 * machine runs. */
#include <dlfcn.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <time.h>
#include <unistd.h>

#define LEAST_US 1000

static long thread_us(void)
{
	struct timespec ts;

	clock_gettime(CLOCK_THREAD_CPUTIME_ID, &ts);
	return ts.tv_sec * 1000000 + ts.tv_nsec / 1000;
}

static void record(long us)
{
	const char *path = getenv("RINGFS_TURNS");
	int fd = path == NULL
			 ? -1
			 : open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC,
				0644);

	if (fd < 0)
		return;
	dprintf(fd, "%ld\n", us);
	close(fd);
}

/* libuv calls one of these two once in each turn. */
int epoll_pwait(int epfd, struct epoll_event *events, int maxevents,
		int timeout, const sigset_t *ss)
{
	static int (*real)(int, struct epoll_event *, int, int,
			   const sigset_t *);
	static thread_local long began_us;
	long us = thread_us() - began_us;

	if (real == NULL)
		*(void **)&real = dlsym(RTLD_NEXT, "epoll_pwait");
	if (began_us != 0 && us >= LEAST_US)
		record(us);
	int n = real(epfd, events, maxevents, timeout, ss);

	began_us = thread_us();
	return n;
}

int epoll_wait(int epfd, struct epoll_event *events, int maxevents, int timeout)
{
	return epoll_pwait(epfd, events, maxevents, timeout, NULL);
}
