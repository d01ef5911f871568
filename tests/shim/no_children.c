/* SPDX-License-Identifier: MIT */
/* Loaded into a subcommand: access(2) finds no file `children`, as on a kernel without
 * CONFIG_PROC_CHILDREN. */
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name): libc's */
int access(const char *path, int mode)
{
	if (strcmp(basename(path), "children") != 0)
		return (int)syscall(SYS_faccessat, AT_FDCWD, path, mode);
	errno = ENOENT;
	return -1;
}
