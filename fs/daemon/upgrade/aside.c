/* SPDX-License-Identifier: MIT */
#include "fs/daemon/upgrade/aside.h"

#include <errno.h>
#include <sys/socket.h>
#include <unistd.h>

#include "gossip/base/fd.h"

int aside_put(int fd)
{
	int pair[2];

	if (socketpair(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0, pair) < 0)
		return -errno;
	int rc = fd_send(pair[0], "", 1, fd);

	if (rc < 0)
		close(pair[1]);
	close(pair[0]);
	close(fd);
	return rc < 0 ? rc : pair[1];
}

int aside_take(int socket)
{
	char byte;
	int fd;
	ssize_t n = fd_receive(socket, &byte, 1, &fd);

	close(socket);
	if (n < 0)
		return (int)n;
	return fd >= 0 ? fd : -EBADF;
}
