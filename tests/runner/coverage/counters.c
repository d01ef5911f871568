/* SPDX-License-Identifier: MIT */
/* Linked into the programs of `make coverage`. Other users, and hosts with disks of
 * their own, cannot write the counters. They must not try: libgcov would complain
 * in the output that a test compares, or leave files where a test expects none. */
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

void __real___gcov_exit(void);
void __real___gcov_dump(void);
void __wrap___gcov_exit(void);
void __wrap___gcov_dump(void);

static bool can_write(void)
{
	const char *dir = getenv("RINGFS_COVERAGE");

	return dir != NULL && faccessat(AT_FDCWD, dir, W_OK, AT_EACCESS) == 0;
}

void __wrap___gcov_exit(void)
{
	if (can_write())
		__real___gcov_exit();
}

/* This comes before an exec. */
void __wrap___gcov_dump(void)
{
	if (can_write())
		__real___gcov_dump();
}
