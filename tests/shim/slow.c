/* SPDX-License-Identifier: MIT */
/* Loaded into a single node or a worker: CLOCK_BOOTTIME runs slowly, so that a
 * test can inspect a state that normally lasts for a few seconds. */
#include <stdint.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define SLOWDOWN  50
#define SECOND_NS INT64_C(1000000000)
#define UPTIME_S  3600 /* keeps the clock well above zero after a boot */

int clock_gettime(clockid_t id, struct timespec *ts)
{
	int rc = (int)syscall(SYS_clock_gettime, id, ts);

	if (rc != 0 || id != CLOCK_BOOTTIME)
		return rc;
	int64_t ns = (ts->tv_sec * SECOND_NS + ts->tv_nsec) / SLOWDOWN;

	ts->tv_sec = UPTIME_S + ns / SECOND_NS;
	ts->tv_nsec = ns % SECOND_NS;
	return 0;
}
