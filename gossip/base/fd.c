/* SPDX-License-Identifier: MIT */
#include "gossip/base/fd.h"

#include <dirent.h>
#include <errno.h>
#include <limits.h>
#include <linux/close_range.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

void fd_close(int *fd)
{
	if (*fd >= 0)
		close(*fd);
	*fd = -1;
}

void fd_each(void (*visit)(int fd, const void *data), const void *data)
{
	DIR *dir = opendir("/proc/thread-self/fd");
	const struct dirent *entry;

	if (dir == NULL)
		return;
	while ((entry = readdir(dir)) != NULL) {
		int fd = (int)strtol(entry->d_name, NULL, 10);

		if (entry->d_name[0] != '.' && fd != dirfd(dir))
			visit(fd, data);
	}
	closedir(dir);
}

/* Close fd if it is in the inclusive range data[0] to data[1]. This replaces
 * close_range(2) before Linux 5.9, and in containers that forbid it. */
static void close_if_within(int fd, const void *data)
{
	const unsigned *range = data;

	if ((unsigned)fd >= range[0] && (unsigned)fd <= range[1])
		close(fd);
}

void fd_close_range(unsigned first, unsigned last)
{
	if (syscall(SYS_close_range, first, last, 0) != 0)
		fd_each(close_if_within, (unsigned[]){first, last});
}

void fd_unshare_below(unsigned first)
{
	if (syscall(SYS_close_range, first, UINT_MAX, CLOSE_RANGE_UNSHARE) !=
		    0 &&
	    unshare(CLONE_FILES) == 0)
		fd_each(close_if_within, (unsigned[]){first, UINT_MAX});
}

int fd_mount_id(int fd)
{
	static const char title[] = "mnt_id:";
	char path[64], line[128];
	int id = -1;

	snprintf(path, sizeof(path), "/proc/thread-self/fdinfo/%d", fd);
	FILE *info = fopen(path, "re");

	if (info == NULL)
		return -1;
	while (id < 0 && fgets(line, sizeof(line), info) != NULL)
		if (strncmp(line, title, strlen(title)) == 0)
			id = (int)strtol(line + strlen(title), NULL, 10);
	fclose(info);
	return id;
}

union control {
	struct cmsghdr header; /* for the alignment */
	char bytes[CMSG_SPACE(sizeof(int))];
};

int fd_send(int socket, const void *bytes, size_t n, int fd)
{
	union control control = {.bytes = {0}};
	struct iovec part = {(void *)bytes, n};
	struct msghdr m = {.msg_iov = &part, .msg_iovlen = 1};

	if (fd >= 0) {
		m.msg_control = &control;
		m.msg_controllen = sizeof(control);
		control.header.cmsg_level = SOL_SOCKET;
		control.header.cmsg_type = SCM_RIGHTS;
		control.header.cmsg_len = CMSG_LEN(sizeof(fd));
		memcpy(control.bytes + CMSG_LEN(0), &fd, sizeof(fd));
	}
	while (sendmsg(socket, &m, MSG_NOSIGNAL) < 0)
		if (errno != EINTR)
			return -errno;
	return 0;
}

ssize_t fd_receive(int socket, void *bytes, size_t n, int *fd)
{
	union control control = {.bytes = {0}};
	struct iovec part = {bytes, n};
	struct msghdr m = {.msg_iov = &part,
			   .msg_iovlen = 1,
			   .msg_control = &control,
			   .msg_controllen = sizeof(control)};
	ssize_t got = recvmsg(socket, &m, MSG_CMSG_CLOEXEC | MSG_DONTWAIT);

	*fd = -1;
	if (got < 0)
		return -errno;
	if (m.msg_controllen > 0 && control.header.cmsg_type == SCM_RIGHTS)
		memcpy(fd, control.bytes + CMSG_LEN(0), sizeof(*fd));
	return got;
}
