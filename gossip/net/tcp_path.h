/* SPDX-License-Identifier: MIT */
/* What TCP has measured of a connection's path. */
#ifndef GOSSIP_NET_TCP_PATH_H
#define GOSSIP_NET_TCP_PATH_H

#include <stdint.h>

/* Zeros if nothing is known. */
struct tcp_path {
	uint32_t rtt_ms;     /* the shortest round trip in the last minutes */
	uint32_t queue_ms;   /* how much longer the latest ones were */
	uint64_t cwnd_bytes; /* the congestion window */
};

struct tcp_path tcp_path_of(int fd);

#endif
