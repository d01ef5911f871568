/* SPDX-License-Identifier: MIT */
#ifndef GOSSIP_NET_RTT_H
#define GOSSIP_NET_RTT_H

#include <stdint.h>

/* Get the shortest round trip of a TCP socket in the last minutes, or 0 if it is unknown. */
uint32_t net_least_rtt_ms(int fd);

#endif
