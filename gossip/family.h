/* SPDX-License-Identifier: MIT */
/* Detects that a node listens only on IPv4, which is the default, in an IPv6 network. */
#ifndef GOSSIP_FAMILY_H
#define GOSSIP_FAMILY_H

#include "gossip/gossip.h"

#define GOSSIP_IPV6_HINT                                                       \
	"this node uses only IPv4; in an IPv6 network it needs 'bind = "       \
	"[::]:7400'"

/* Return whether the node probably needs to listen on IPv6: it listens on 0.0.0.0, the
 * machine has an IPv6 address, and either the machine or a host name in --join has no
 * IPv4 address. */
bool gossip_may_need_ipv6(const struct gossip *g);

#endif
