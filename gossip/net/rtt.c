/* SPDX-License-Identifier: MIT */
/* This is not in tcp.c, because glibc's struct tcp_info lacks the field, and the kernel's header
 * conflicts with that of libuv. */
#include "gossip/net/rtt.h"

#include <linux/tcp.h>
#include <netinet/in.h>
#include <sys/socket.h>

uint32_t net_least_rtt_ms(int fd)
{
	struct tcp_info info = {0};
	socklen_t len = sizeof(info);

	if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &len) != 0 ||
	    info.tcpi_min_rtt == UINT32_MAX)
		return 0;
	return info.tcpi_min_rtt / 1000;
}
