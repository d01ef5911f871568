/* SPDX-License-Identifier: MIT */
/* Loaded into a daemon or a verb: when the file that RINGFS_LEAP names is made,
 * a day passes at once, as if the machine had been suspended. Only
 * CLOCK_BOOTTIME counts that day, and its timerfd expires; timeouts do not. If the file
 * is not empty, its size is the number of seconds instead. */
#include <pthread.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

/* If the leader changes at the leap, the new one counts a thousandth less. */
#define DAY_S (24 * 3600 + 100)

int clock_gettime(clockid_t id, struct timespec *ts)
{
	const char *path = getenv("RINGFS_LEAP");
	int rc = (int)syscall(SYS_clock_gettime, id, ts);
	struct stat st;

	if (rc == 0 && id == CLOCK_BOOTTIME && path != NULL &&
	    stat(path, &st) == 0)
		ts->tv_sec += st.st_size > 0 ? st.st_size : DAY_S;
	return rc;
}

static int timer = -1;

/* Go on after the leap, because the owner may be just setting the timer. */
static void *expire_at_leap(void *path)
{
	const struct itimerspec now = {.it_value.tv_nsec = 1};

	for (;;) {
		if (access(path, F_OK) == 0)
			timerfd_settime(timer, 0, &now, NULL);
		usleep(100 * 1000);
	}
	return NULL;
}

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name): libc's */
int timerfd_create(clockid_t id, int flags)
{
	char *path = getenv("RINGFS_LEAP");
	int fd = (int)syscall(SYS_timerfd_create, id, flags);
	pthread_t thread;

	if (fd < 0 || id != CLOCK_BOOTTIME || path == NULL)
		return fd;
	timer = fd;
	if (pthread_create(&thread, NULL, expire_at_leap, path) != 0)
		abort();
	return fd;
}
