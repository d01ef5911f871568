/* SPDX-License-Identifier: MIT */
/* What connections ask of TCP. The kernel's defaults are made for transfers of
 * long files, and we send short messages that others wait for. */
#include <errno.h>
#include <linux/sockios.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "gossip/net/net_impl.h"

/* A path that loses longer packets does not always say so, and then a stream
 * would hang. Every path carries 1280 bytes (RFC 8200, 5). */
#define SEGMENT_BYTES (1280 - 60)

int net_conn_open(struct net_conn *c, int family)
{
	int fd = socket(family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	int most = SEGMENT_BYTES;

	if (fd < 0)
		return -errno;
	setsockopt(fd, IPPROTO_TCP, TCP_MAXSEG, &most, sizeof(most));
	int rc = uv_tcp_open(&c->tcp, fd);
	if (rc < 0)
		close(fd);
	return rc;
}

void net_conn_set_patience(struct net_conn *c, unsigned ms)
{
	int user_ms = (int)ms;
	uv_os_fd_t fd;

	if (uv_fileno((uv_handle_t *)&c->tcp, &fd) == 0)
		setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &user_ms,
			   sizeof(user_ms));
}

void net_conn_repeat_soon(struct net_conn *c)
{
	static const char reno[] = "reno"; /* it has no effect on bbr */
	int on = 1;
	uv_os_fd_t fd;

	if (uv_fileno((uv_handle_t *)&c->tcp, &fd) != 0)
		return;
	setsockopt(fd, IPPROTO_TCP, TCP_CONGESTION, reno, strlen(reno));
	setsockopt(fd, IPPROTO_TCP, TCP_THIN_LINEAR_TIMEOUTS, &on, sizeof(on));
}

void net_conn_confirm_later(struct net_conn *c)
{
	int off = 0;
	uv_os_fd_t fd;

	if (uv_fileno((uv_handle_t *)&c->tcp, &fd) == 0)
		setsockopt(fd, IPPROTO_TCP, TCP_QUICKACK, &off, sizeof(off));
}

bool net_conn_is_stalled(const struct net_conn *c)
{
	struct tcp_info info;
	socklen_t len = sizeof(info);
	uv_os_fd_t fd;

	if (uv_fileno((const uv_handle_t *)&c->tcp, &fd) != 0 ||
	    getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &len) != 0)
		return false;
	/* Data that the local firewall drops is repeated as a window probe. */
	return info.tcpi_retransmits > 0 || info.tcpi_probes > 0;
}

uint64_t net_conn_n_unacknowledged(const struct net_conn *c)
{
	size_t in_libuv =
		uv_stream_get_write_queue_size((const uv_stream_t *)&c->tcp);
	int in_kernel;
	uv_os_fd_t fd;

	if (uv_fileno((const uv_handle_t *)&c->tcp, &fd) != 0 ||
	    ioctl(fd, SIOCOUTQ, &in_kernel) != 0)
		return c->n_written;
	return in_libuv + (uint64_t)in_kernel;
}

/* Unlike close(), this also works if another thread has a copy of the socket. */
void net_conn_reset(struct net_conn *c)
{
	struct sockaddr none = {.sa_family = AF_UNSPEC};
	uv_os_fd_t fd;

	if (uv_fileno((uv_handle_t *)&c->tcp, &fd) == 0)
		(void)connect(fd, &none, sizeof(none));
}
