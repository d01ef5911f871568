/* SPDX-License-Identifier: MIT */
/* This is not in tcp.c, because glibc's struct tcp_info lacks tcpi_min_rtt, and the kernel's
 * header conflicts with that of libuv. */
#include "gossip/net/tcp_path.h"

#include <linux/tcp.h>
#include <netinet/in.h>
#include <sys/socket.h>

struct tcp_path tcp_path_of(int fd)
{
	struct tcp_info info = {0};
	socklen_t len = sizeof(info);

	if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &len) != 0 ||
	    info.tcpi_min_rtt == UINT32_MAX)
		return (struct tcp_path){0};
	uint32_t queue_us = info.tcpi_rtt > info.tcpi_min_rtt
				    ? info.tcpi_rtt - info.tcpi_min_rtt
				    : 0;

	return (struct tcp_path){.rtt_ms = info.tcpi_min_rtt / 1000,
				 .queue_ms = queue_us / 1000,
				 .cwnd_bytes = (uint64_t)info.tcpi_snd_cwnd *
					       info.tcpi_snd_mss};
}
