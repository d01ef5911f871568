/* SPDX-License-Identifier: MIT */
/* Resolves a name on a thread of its own, which nobody has to wait for. getaddrinfo(3)
 * cannot be cancelled, and both a loop and exit(3) would wait for a thread of libuv's
 * pool. Thread: any one. */
#ifndef GOSSIP_NET_LOOKUP_H
#define GOSSIP_NET_LOOKUP_H

#include <stdint.h>

struct addrinfo;
struct lookup;

/* Begin to resolve host, which is copied, for the address family `family`. */
struct lookup *lookup_create(const char *host, int family);

/* Release l, which may be NULL. This does not wait for the name server. */
void lookup_destroy(struct lookup *l);

bool lookup_is_done(const struct lookup *l);

/* Return when to call lookup_is_done() again, by boot_us(). The thread shares no
 * descriptor with the caller, and so cannot wake it. */
uint64_t lookup_due_us(const struct lookup *l);

/* Return the addresses of a lookup that is done, or NULL with the reason in *why. Both
 * are borrowed from l. */
const struct addrinfo *lookup_result(const struct lookup *l, const char **why);

#endif
