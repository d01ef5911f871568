/* SPDX-License-Identifier: MIT */
/* The addresses of this host, a port for its node, and whether it reaches those
 * of other hosts. A host uses IPv6 only if it has no other address. With
 * RINGFS_ADDRESS it uses only that one. */
#ifndef FS_CLI_SSH_NET_H
#define FS_CLI_SSH_NET_H

#include "fs/cli/ssh/message.h"

/* List our addresses, first the one at which ssh has reached us. */
void net_addresses(struct addresses *out);

/* Return the address at which a node listens. */
const char *net_any(bool is_loopback);

/* Listen at the first port from *port on that is free for TCP and UDP, and store
 * it; 0 is any. Others can then probe it, and no other agent takes it. Returns
 * the socket, or a negative errno. */
int net_reserve(bool is_loopback, unsigned *port);

/* Connect to all targets at once, for at most 3 seconds. Each is left with the
 * one address that has answered, or with none. */
void net_probe(struct probe *p);

/* Return both as `ringfs mount` takes them. free() releases it. */
char *net_with_port(const char *address, unsigned port);

#endif
