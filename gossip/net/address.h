/* SPDX-License-Identifier: MIT */
/* Addresses as a user writes them: "10.0.0.1:7400",
 * "[2001:db8::1]:7400", "host:7400"; and the choice of our own address.
 * Thread: any. Private to gossip/. */
#ifndef GOSSIP_NET_ADDRESS_H
#define GOSSIP_NET_ADDRESS_H

#include "gossip/gossip.h"

#define ADDRESS_HOST_SIZE 256

struct addrinfo;

/* Split HOST:PORT, and remove brackets. 0 or -EINVAL. */
int address_split(const char *text, char host[ADDRESS_HOST_SIZE],
		  uint16_t *port);
/* Parse a numeric address. 0; -EINVAL: invalid, or a name. */
int address_parse(const char *text, struct gossip_addr *out);
/* Store up to max different addresses of a name in out, and return their number. found
 * is a result of getaddrinfo(3), or NULL. Any of them may be the one that answers. */
unsigned address_list(const struct addrinfo *found, uint16_t port,
		      struct gossip_addr *out, unsigned max);
/* Find our own address, without a port, in packets to this one. Consults the
 * routing table and sends nothing. 0 or a negative errno. */
int address_towards(const struct gossip_addr *to, struct gossip_addr *own);
/* Find the first address of an interface, without a port, that is neither
 * loopback nor link-local. 0 or -EADDRNOTAVAIL. */
int address_of_interface(bool is_ipv6, struct gossip_addr *own);

#endif
