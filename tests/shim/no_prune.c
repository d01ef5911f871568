/* SPDX-License-Identifier: MIT */
/* Loaded into a daemon: the kernel does not know FUSE_NOTIFY_PRUNE, as before Linux 6.18.
 * With RINGFS_NO_PIN it does, but the daemon's inotify watches pin nothing. */
#include <linux/fuse.h>
#include <stdlib.h>
#include <sys/inotify.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

enum {
	NOTIFY_PRUNE = 9,
	NOTIFY_UNKNOWN = 999,
	PRUNE_BYTES = sizeof(struct fuse_out_header) + 16,
};

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name): libc's */
ssize_t writev(int fd, const struct iovec *parts, int n)
{
	struct fuse_out_header *head = n > 0 ? parts[0].iov_base : NULL;

	if (head != NULL && parts[0].iov_len == PRUNE_BYTES &&
	    head->unique == 0 && head->error == NOTIFY_PRUNE &&
	    getenv("RINGFS_NO_PIN") == NULL)
		head->error = NOTIFY_UNKNOWN;
	return syscall(SYS_writev, fd, parts, n);
}

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name): libc's */
int inotify_add_watch(int fd, const char *path, uint32_t mask)
{
	int watch = (int)syscall(SYS_inotify_add_watch, fd, path, mask);

	if (watch >= 0 && getenv("RINGFS_NO_PIN") != NULL)
		inotify_rm_watch(fd, watch);
	return watch;
}
