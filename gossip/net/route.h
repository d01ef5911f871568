/* SPDX-License-Identifier: MIT */
/* Asks the kernel's routing table which addresses belong to this machine.
 * Thread: any. Private to gossip/. */
#ifndef GOSSIP_NET_ROUTE_H
#define GOSSIP_NET_ROUTE_H

#include "gossip/base/id.h"

/* Return whether the kernel delivers packets for addr to this machine, like
 * `ip route get`. Sends no packet. False if netlink is not available. */
bool route_is_local(const struct gossip_addr *addr);

#endif
