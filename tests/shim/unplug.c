/* SPDX-License-Identifier: MIT */
/* Loaded into a subcommand: detaches the mount at RINGFS just before the process
 * uses a path in it for the Nth time, where N is RINGFS_UNPLUG. */
#include <dirent.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/syscall.h>
#include <sys/xattr.h>
#include <unistd.h>

static void count_use(const char *path)
{
	static long n_uses;
	const char *dir = getenv("RINGFS");
	const char *nth = getenv("RINGFS_UNPLUG");

	if (dir != NULL && nth != NULL &&
	    strncmp(path, dir, strlen(dir)) == 0 &&
	    ++n_uses == strtol(nth, NULL, 10))
		umount2(dir, MNT_DETACH);
}

int open(const char *file, int oflag, ...)
{
	va_list args;

	va_start(args, oflag);
	int mode = oflag & O_CREAT ? va_arg(args, int) : 0;

	va_end(args);
	count_use(file);
	return (int)syscall(SYS_openat, AT_FDCWD, file, oflag, mode);
}

DIR *opendir(const char *name)
{
	int fd = open(name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	return fd < 0 ? NULL : fdopendir(fd);
}

ssize_t lgetxattr(const char *path, const char *name, void *value, size_t size)
{
	count_use(path);
	return syscall(SYS_lgetxattr, path, name, value, size);
}
