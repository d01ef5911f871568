/* SPDX-License-Identifier: MIT */
/* Loaded into a verb: it is stopped when it has listed a directory named parked,
 * so that the listing can get old. */
#include <dirent.h>
#include <dlfcn.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

int closedir(DIR *d)
{
	int (*real)(DIR *);
	char link[64];
	char path[PATH_MAX] = "";

	*(void **)&real = dlsym(RTLD_NEXT, "closedir");
	(void)snprintf(link, sizeof(link), "/proc/self/fd/%d", dirfd(d));
	if (readlink(link, path, sizeof(path) - 1) > 0 &&
	    strstr(path, "/parked") != NULL)
		(void)raise(SIGSTOP);
	return real(d);
}
