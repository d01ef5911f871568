/* SPDX-License-Identifier: MIT */
/* The nodes that a round has found at the listed addresses. Nodes exchange their
 * listings only to tell the user how their lists differ; no decision depends on
 * them. Without I/O. */
#ifndef GOSSIP_BOOTSTRAP_LISTING_H
#define GOSSIP_BOOTSTRAP_LISTING_H

#include "gossip/base/bytes.h"
#include "gossip/base/id.h"

#define LISTING_MAX	 256
#define LISTING_SENT_MAX 64 /* so that a report fits into one answer */

struct listing_entry {
	struct gossip_addr addr;
	uint64_t process; /* from the node's report; 0 if it sent none */
};

struct listing {
	struct listing_entry entries[LISTING_MAX];
	size_t n;
	bool is_partial; /* some entries are missing */
};

enum listing_difference_kind {
	LISTING_UNKNOWN,
	LISTING_WAITS,	  /* the other node has no report from addr */
	LISTING_INCLUDES, /* only the other node lists the node at addr */
	LISTING_OMITS,	  /* only this node lists the node at addr */
};

struct listing_difference {
	enum listing_difference_kind kind;
	struct gossip_addr addr;
};

/* Return one way in which the listing of another node differs from our own. */
struct listing_difference listing_compare(const struct listing *own,
					  const struct listing *other);

/* Encode up to LISTING_SENT_MAX entries of l. The sizes are in bytes:
 *
 *   is_partial:1  n:1, and n times  ip:16  port:2  process:8 */
void listing_put(const struct listing *l, struct bytes_out *out);
/* Decode a listing. Invalid input gives an empty listing with is_partial set. */
void listing_get(struct bytes_in in, struct listing *out);

#endif
