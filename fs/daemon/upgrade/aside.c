/* SPDX-License-Identifier: MIT */
#include "fs/daemon/upgrade/aside.h"

#include <errno.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

/* A message of one byte, with one descriptor beside it. */
struct parcel {
	char byte;
	struct iovec piece;
	_Alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof(int))];
	struct msghdr message;
};

static struct cmsghdr *parcel_init(struct parcel *p)
{
	memset(p, 0, sizeof(*p));
	p->piece = (struct iovec){.iov_base = &p->byte, .iov_len = 1};
	p->message = (struct msghdr){.msg_iov = &p->piece,
				     .msg_iovlen = 1,
				     .msg_control = p->control,
				     .msg_controllen = sizeof(p->control)};
	return CMSG_FIRSTHDR(&p->message);
}

int aside_put(int fd)
{
	struct parcel p;
	struct cmsghdr *c = parcel_init(&p);
	int pair[2];

	c->cmsg_level = SOL_SOCKET;
	c->cmsg_type = SCM_RIGHTS;
	c->cmsg_len = CMSG_LEN(sizeof(fd));
	memcpy(CMSG_DATA(c), &fd, sizeof(fd));
	if (socketpair(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0, pair) < 0)
		return -errno;
	int rc = sendmsg(pair[0], &p.message, 0) < 0 ? -errno : pair[1];

	if (rc < 0)
		close(pair[1]);
	close(pair[0]);
	close(fd);
	return rc;
}

int aside_take(int socket)
{
	struct parcel p;
	struct cmsghdr *c = parcel_init(&p);
	int fd = -EBADF;

	if (recvmsg(socket, &p.message, MSG_CMSG_CLOEXEC | MSG_DONTWAIT) < 0)
		fd = -errno;
	else if (c->cmsg_type == SCM_RIGHTS && p.message.msg_controllen > 0)
		memcpy(&fd, CMSG_DATA(c), sizeof(fd));
	close(socket);
	return fd;
}
