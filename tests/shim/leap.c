/* SPDX-License-Identifier: MIT */
/* Loaded into a daemon or a verb: when the file that RINGFS_LEAP names is made,
 * a day passes at once, as if the machine had been suspended. Only
 * CLOCK_BOOTTIME counts that day; timeouts do not. If the file is not empty, its
 * size is the number of seconds instead. */
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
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
