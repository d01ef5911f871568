/* SPDX-License-Identifier: MIT */
/* The last message of a node: its daemon has ended, and its mount is gone. The
 * herald's child sends it (herald.h). */
#ifndef FS_HERALD_OBITUARY_H
#define FS_HERALD_OBITUARY_H

#include <netinet/in.h>
#include <stddef.h>
#include <stdint.h>

#include "fs/herald/herald.h"
#include "gossip/base/bytes.h"

struct obituary {
	uint8_t receipt[HERALD_RECEIPT_SIZE];
	struct sockaddr_in6 to[HERALD_RECIPIENTS_MAX];
	size_t n_to;
	uint8_t bytes[HERALD_OBITUARY_MAX];
	size_t len;
	int fd; /* the socket, after obituary_begin() */
	bool is_ipv4;
};

/* Read the rest of a packet OBITUARY (wire.h), as the daemon sent it. Sets
 * r->bad if it is invalid. */
void obituary_read(struct obituary *o, struct bytes_in *r);

/* Send it to all recipients once. Returns false if that is not possible. */
bool obituary_begin(struct obituary *o);

/* After obituary_begin(): send it again until a recipient has answered, or for
 * 10 s. */
void obituary_repeat(const struct obituary *o);

#endif
