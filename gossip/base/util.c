/* SPDX-License-Identifier: MIT */
#include "gossip/base/util.h"

#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

char *xstrdup(const char *s)
{
	return mem_check(strdup(s));
}

char *xasprintf(const char *format, ...)
{
	char *s = NULL;
	va_list args;

	va_start(args, format);
	int n = vasprintf(&s, format, args);
	va_end(args);
	return mem_check(n < 0 ? NULL : s);
}

int write_all(int fd, const char *bytes, size_t n)
{
	while (n > 0) {
		ssize_t got = write(fd, bytes, n);
		if (got < 0 && errno == EINTR)
			continue;
		if (got < 0)
			return -errno;
		bytes += got;
		n -= (size_t)got;
	}
	return 0;
}

void random_fill(void *bytes, size_t n)
{
	/* Linux returns so few bytes completely; an old kernel without
	 * getrandom() fails. */
	if (getrandom(bytes, n, 0) != (ssize_t)n)
		abort(); /* untested: Linux has it */
}

static uint64_t read_us(clockid_t clock)
{
	struct timespec ts;

	clock_gettime(clock, &ts);
	return (uint64_t)ts.tv_sec * 1000000 + (uint64_t)ts.tv_nsec / 1000;
}

void set_priority(int nice)
{
	setpriority(PRIO_PROCESS, 0, nice);
	if (getsid(0) != getpid())
		return;
	int fd = open("/proc/self/autogroup", O_WRONLY | O_CLOEXEC);

	if (fd < 0)
		return;
	dprintf(fd, "%d", nice);
	close(fd);
}

uint64_t boot_us(void)
{
	return read_us(CLOCK_BOOTTIME);
}

uint64_t boot_ms(void)
{
	return boot_us() / 1000;
}

uint64_t wall_us(void)
{
	return read_us(CLOCK_REALTIME);
}

char *xlist(char *const *words, size_t n)
{
	char *all = xstrdup("");

	for (size_t i = 0; i < n; i++) {
		char *more = xasprintf("%s%s'%s'", all,
				       i == 0	   ? ""
				       : i + 1 < n ? ", "
						   : " or ",
				       words[i]);
		free(all);
		all = more;
	}
	return all;
}

int gossip_refuse(char errmsg[GOSSIP_ERRMSG_SIZE], int rc, const char *format,
		  ...)
{
	va_list args;

	va_start(args, format);
	vsnprintf(errmsg, GOSSIP_ERRMSG_SIZE, format, args);
	va_end(args);
	return rc;
}
