/* SPDX-License-Identifier: MIT */
/* Loaded into a process: reads of the file with the inode number RINGFS_SECTOR_INODE fail
 * with the errno RINGFS_SECTOR_ERRNO, or EIO, if they begin at the offset BAD_OFFSET.
 *
 * If RINGFS_SECTOR_COUNT names a file, only as many reads fail as that has bytes. Each
 * removes one, so the count also lasts across an exec. No read fails while the
 * variable that RINGFS_SECTOR_UNLESS names is set. */
#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#define BAD_OFFSET 16384 /* a page of each database begins here */

static long number(const char *variable, long fallback)
{
	const char *text = getenv(variable);

	return text != NULL ? strtol(text, NULL, 10) : fallback;
}

static bool is_bad(int fd, off64_t at)
{
	struct stat st;

	return at == BAD_OFFSET && fstat(fd, &st) == 0 &&
	       st.st_ino == (ino_t)number("RINGFS_SECTOR_INODE", 0);
}

static bool take_failure(void)
{
	const char *path = getenv("RINGFS_SECTOR_COUNT");
	const char *unless = getenv("RINGFS_SECTOR_UNLESS");
	struct stat st;

	if (unless != NULL && getenv(unless) != NULL)
		return false;
	return path == NULL || (stat(path, &st) == 0 && st.st_size > 0 &&
				truncate(path, st.st_size - 1) == 0);
}

ssize_t pread64(int fd, void *out, size_t n, off64_t at)
{
	if (!is_bad(fd, at) || !take_failure())
		return syscall(SYS_pread64, fd, out, n, at);
	errno = (int)number("RINGFS_SECTOR_ERRNO", EIO);
	return -1;
}
