/* SPDX-License-Identifier: MIT */
/* Detects a node that listens at IPv4, the default, in an IPv6 network. */
#ifndef GOSSIP_FAMILY_H
#define GOSSIP_FAMILY_H

#include "gossip/gossip.h"

#define GOSSIP_IPV6_HINT                                                       \
	"this node uses only IPv4; in an IPv6 network it needs 'bind = "       \
	"[::]:7400'"

/* Return whether the node listens at 0.0.0.0 on a machine that has IPv6, while the
 * machine or a name to join has no IPv4 address. */
bool gossip_may_need_ipv6(const struct gossip *g);

#endif
