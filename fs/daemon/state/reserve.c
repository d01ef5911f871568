/* SPDX-License-Identifier: MIT */
#include "fs/daemon/state/reserve.h"

#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <sys/statvfs.h>
#include <unistd.h>

#define RESERVE_FILE  "reserve"
#define RESERVE_BYTES ((off_t)RESERVE_MIB << 20)

int reserve_make(const char *dir)
{
	int dir_fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	if (dir_fd < 0)
		return -errno;
	int fd = openat(dir_fd, RESERVE_FILE,
			O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
	int rc = fd < 0 ? -errno : -posix_fallocate(fd, 0, RESERVE_BYTES);

	if (fd >= 0)
		close(fd);
	if (rc != 0)
		reserve_release(dir_fd);
	close(dir_fd);
	return rc;
}

void reserve_release(int dir_fd)
{
	unlinkat(dir_fd, RESERVE_FILE, 0);
}

bool reserve_would_fit(int fd)
{
	struct statvfs disk;

	if (fstatvfs(fd, &disk) != 0 || disk.f_blocks == 0)
		return true;
	uint64_t n_blocks = geteuid() == 0 ? disk.f_bfree : disk.f_bavail;
	bool has_inode = disk.f_files == 0 || disk.f_ffree > 0;

	return has_inode && n_blocks * disk.f_frsize >= RESERVE_BYTES;
}
