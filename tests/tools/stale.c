/* SPDX-License-Identifier: MIT */
/* stale FILE...: open the files, print a line, and wait for SIGUSR1, which says that
 * their daemon was replaced. Then try each kind of call on them. Exits with 1 if one
 * that needs an open file succeeds; the others must only not harm the daemon. */
#include <dirent.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#define FILES_MAX 64

static int open_somehow(const char *path)
{
	int fd = open(path, O_RDWR | O_NONBLOCK);

	if (fd < 0)
		fd = open(path, O_RDONLY | O_NONBLOCK);
	return fd >= 0 ? fd : open(path, O_PATH | O_NOFOLLOW);
}

/* These requests name only the inode. */
static void try_inode(int fd)
{
	char bytes[4096];
	struct stat st;

	fstat(fd, &st);
	flistxattr(fd, bytes, sizeof(bytes));
	fgetxattr(fd, "user.ring", bytes, sizeof(bytes));
	fchmod(fd, 0644);
	futimens(fd, NULL);
	faccessat(fd, "name", F_OK, 0);
	snprintf(bytes, sizeof(bytes), "/proc/self/fd/%d", fd);
	close(open(bytes, O_RDONLY | O_NONBLOCK));
}

static bool is_usable(int fd)
{
	char bytes[4096];

	poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, -1);
	return read(fd, bytes, sizeof(bytes)) >= 0 ||
	       write(fd, "x\n", 2) >= 0 ||
	       getdents64(fd, bytes, sizeof(bytes)) >= 0 || fsync(fd) == 0 ||
	       ftruncate(fd, 0) == 0;
}

int main(int argc, char **argv)
{
	int fds[FILES_MAX];
	int status = 0;
	int signo = 0;
	sigset_t usr1;

	if (argc > FILES_MAX)
		return 2;
	sigemptyset(&usr1);
	sigaddset(&usr1, SIGUSR1);
	sigprocmask(SIG_BLOCK, &usr1, NULL);
	for (int i = 1; i < argc; i++)
		if ((fds[i] = open_somehow(argv[i])) < 0) {
			perror(argv[i]);
			return 2;
		}
	puts("open");
	fflush(stdout);
	sigwait(&usr1, &signo);
	for (int i = 1; i < argc; i++) {
		try_inode(fds[i]);
		if (is_usable(fds[i])) {
			fprintf(stderr, "%s is still usable\n", argv[i]);
			status = 1;
		}
		close(fds[i]);
	}
	return status;
}
