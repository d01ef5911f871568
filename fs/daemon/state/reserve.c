/* SPDX-License-Identifier: MIT */
#include "fs/daemon/state/reserve.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdint.h>
#include <sys/statvfs.h>
#include <sys/wait.h>
#include <unistd.h>

#define RESERVE_FILE  "reserve"
#define RESERVE_BYTES ((off_t)RESERVE_MIB << 20)
#define WAIT_MS	      3000 /* less than the daemon allows for the whole check */

static int allocate(const char *dir)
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

/* A process that hangs in a dead disk cannot be killed, and the daemon waits for
 * the check to exit and to close its standard error. So a child does the work. */
int reserve_make(const char *dir)
{
	int fds[2], rc = -ETIMEDOUT;

	if (pipe(fds) != 0)
		return -errno;
	pid_t child = fork();

	if (child == 0) {
		close(STDERR_FILENO);
		rc = allocate(dir);
		_exit(write(fds[1], &rc, sizeof(rc)) < 0);
	}
	struct pollfd answer = {.fd = fds[0], .events = POLLIN};

	if (child < 0)
		rc = -errno;
	else if (poll(&answer, 1, WAIT_MS) == 1 &&
		 read(fds[0], &rc, sizeof(rc)) == sizeof(rc))
		waitpid(child, NULL, 0);
	else
		kill(child, SIGKILL);
	close(fds[0]);
	close(fds[1]);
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
