/* SPDX-License-Identifier: MIT */
/* What a member says of itself: name, address, the protocol versions that it
 * speaks, and some bytes for the layer above. Only the member itself may change
 * its facts, each time with a higher version (I11). All others keep and relay
 * the bytes exactly as they received them, so attributes of later versions pass
 * through older ones (D6).
 *
 * Facts are immutable, reference-counted and shared: equal facts exist
 * only once in a pool. That saves little in a daemon, but only with it
 * does a simulation of ten thousand members, each of which knows ten
 * thousand, fit into memory. */
#ifndef GOSSIP_SWIM_FACTS_H
#define GOSSIP_SWIM_FACTS_H

#include <stddef.h>
#include <stdint.h>

#include "gossip/base/id.h"
#include "gossip/base/index.h"

#define FACTS_BYTES_MAX 512 /* of all attributes of one member */
#define FACTS_NAME_MAX	255
#define FACTS_META_MAX	128

struct facts {
	struct gossip_id id;
	uint64_t version; /* the incarnation in which they last changed */
	struct gossip_addr addr;
	uint32_t n_users;
	uint8_t oldest, newest; /* protocol versions */
	uint8_t name_len;
	uint16_t name_at; /* offset into attrs */
	uint16_t len;
	uint8_t attrs[]; /* in wire format, see facts.c */
};

struct facts_pool {
	struct index all; /* struct facts by id and version */
};

void facts_pool_init(struct facts_pool *pool);
/* Release the pool. Asserts that all facts have been dropped. */
void facts_pool_finish(struct facts_pool *pool);

/* Get the facts with these attributes, and a reference to them. The bytes
 * are copied. NULL if the attributes are malformed, or lack a name, an
 * address or versions. */
const struct facts *facts_of(struct facts_pool *pool,
			     const struct gossip_id *id, uint64_t version,
			     const uint8_t *attrs, size_t len);
const struct facts *facts_keep(const struct facts *facts);
void facts_drop(struct facts_pool *pool, const struct facts *facts);

/* Check attributes: 0 if they are well formed, else -EINVAL. */
int facts_check(const uint8_t *attrs, size_t len);

struct facts_said {
	struct gossip_addr addr;
	const char *name; /* borrowed, as is meta */
	size_t name_len;
	const uint8_t *meta;
	size_t meta_len;
	uint8_t oldest, newest;
};
/* Encode the attributes. Returns the number of bytes, or -EINVAL for an invalid
 * name or for too many bytes. */
int facts_encode(const struct facts_said *said, uint8_t *attrs, size_t cap);

static inline const char *facts_name(const struct facts *facts)
{
	return (const char *)facts->attrs + facts->name_at;
}

#endif
