/* SPDX-License-Identifier: MIT */
#include "fs/daemon/state/ballast.h"

#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "gossip/base/apart.h"

#define BALLAST_FILE  "ballast"
#define BALLAST_BYTES ((off_t)BALLAST_MIB << 20)
/* How long to wait for the disk. This is less than the daemon's timeout for the whole
 * check before an upgrade. */
#define WAIT_MS 3000

/* Create the ballast, and return 0 or a positive errno. This runs in a child, because a
 * hung disk can block it uninterruptibly. The child closes stderr first, since the
 * daemon waits for end of file on that pipe. */
static int allocate_ballast(const char *dir)
{
	close(STDERR_FILENO);
	int dir_fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	if (dir_fd < 0)
		return errno;
	int fd = openat(dir_fd, BALLAST_FILE,
			O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
	int error = fd < 0 ? errno : posix_fallocate(fd, 0, BALLAST_BYTES);

	if (error != 0)
		ballast_release(dir_fd);
	return error;
}

int ballast_make(const char *dir)
{
	return -abs(apart_in_child(allocate_ballast, dir, WAIT_MS));
}

void ballast_release(int dir_fd)
{
	unlinkat(dir_fd, BALLAST_FILE, 0);
}

bool ballast_would_fit(int fd)
{
	struct statvfs disk;

	if (fstatvfs(fd, &disk) != 0 || disk.f_blocks == 0)
		return true;
	uint64_t n_blocks = geteuid() == 0 ? disk.f_bfree : disk.f_bavail;
	bool has_inode = disk.f_files == 0 || disk.f_ffree > 0;

	return has_inode && n_blocks * disk.f_frsize >= BALLAST_BYTES;
}
