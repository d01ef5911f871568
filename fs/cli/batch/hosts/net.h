/* SPDX-License-Identifier: MIT */
/* Finds this host's addresses and a free port, and probes other hosts. IPv6 is
 * used only if the host has no other address. RINGFS_ADDRESS overrides the
 * addresses. */
#ifndef FS_CLI_BATCH_HOSTS_NET_H
#define FS_CLI_BATCH_HOSTS_NET_H

#include "fs/cli/batch/hosts/message.h"

/* List this host's addresses, starting with the one that ssh connected to. */
void net_addresses(struct addresses *out);

/* Return the address at which a node listens. */
const char *net_bind_address(bool is_loopback);

/* Listen on the first port from *port up that is free for TCP and UDP, and
 * store it in *port; 0 means any port. This lets other hosts probe the port,
 * and keeps other agents from taking it. Returns the socket or a negative
 * errno. */
int net_reserve(bool is_loopback, unsigned *port);

/* Return whether another socket is bound to port, for TCP or UDP. */
bool net_is_taken(bool is_loopback, unsigned port);

/* Connect to all targets in parallel, for at most 3 seconds. Each target's list
 * of addresses is reduced to the one that answered, or emptied. */
void net_probe(struct probe *p);

/* Format an address and port for `ringfs mount`. free() releases the result. */
char *net_with_port(const char *address, unsigned port);

#endif
