/* SPDX-License-Identifier: MIT */
#include "gossip/base/load.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "gossip/base/util.h"

/* Return the number of runnable threads on this machine, or 0 if it is not known. */
static long count_runnable(void)
{
	char text[128] = "";
	int fd = open("/proc/loadavg", O_RDONLY | O_CLOEXEC);

	if (fd < 0)
		return 0;
	char *slash =
		read(fd, text, sizeof(text) - 1) > 0 ? strchr(text, '/') : NULL;

	close(fd);
	if (slash == NULL)
		return 0;
	*slash = '\0';
	const char *number = strrchr(text, ' ');

	return number != NULL ? strtol(number, NULL, 10) : 0;
}

long load_count_waiting(void)
{
	long n = count_runnable() - sysconf(_SC_NPROCESSORS_CONF);

	return n > 0 ? n : 0;
}

static uint64_t thread_cpu_us(void)
{
	struct timespec used = {0};

	clock_gettime(CLOCK_THREAD_CPUTIME_ID, &used);
	return (uint64_t)used.tv_sec * 1000000 + (uint64_t)used.tv_nsec / 1000;
}

struct load_sample load_measure(void)
{
	return (struct load_sample){.now_us = boot_us(),
				    .cpu_us = thread_cpu_us(),
				    .is_overloaded = load_count_waiting() > 0};
}
