/* SPDX-License-Identifier: MIT */
/* Seals of members of one cluster, for the tests of packets and of streams. */
#ifndef TESTS_UNIT_SEAL_SEAL_RIG_H
#define TESTS_UNIT_SEAL_SEAL_RIG_H

#include <string.h>

#include "gossip/seal/seal.h"
#include "tests/unit/check.h"

static const struct gossip_id cluster = {{0xc1}};

static inline struct gossip_id id_of(unsigned i)
{
	return (struct gossip_id){{(uint8_t)i, 1, 2, 3}};
}

static inline struct seal_key key_of(unsigned i)
{
	struct seal_key key;

	memset(key.b, (int)i, sizeof(key.b));
	return key;
}

static inline struct seal *make(unsigned i, unsigned key, enum seal_mode mode)
{
	struct seal_config config = {.cluster = cluster,
				     .self = id_of(i),
				     .boot = 7,
				     .mode = mode,
				     .peers_max = 16};
	struct seal *s = seal_create(&config);
	struct seal_key k = key_of(key);

	check(s != NULL, "libsodium");
	if (key > 0)
		check_int(seal_add(s, &k), 0);
	return s;
}

static inline uint64_t count(const struct seal *s, enum seal_reason reason)
{
	struct seal_stats st;

	seal_stats(s, &st);
	return st.n[reason];
}

/* Open a copy: opening changes the packet. */
static inline enum seal_reason open_copy(struct seal *s, const uint8_t *packet,
					 int len, struct seal_opened *opened)
{
	static uint8_t copy[70000];

	check(len >= 0, "no packet: %d", len);
	memcpy(copy, packet, (size_t)len);
	return seal_open(s, copy, (size_t)len, opened);
}

#define check_reason(got, want)                                                \
	do {                                                                   \
		enum seal_reason got_ = (got), want_ = (want);                 \
		check_as(#got " == " #want, got_ == want_, "%s, not %s",       \
			 seal_reason_name(got_), seal_reason_name(want_));     \
	} while (0)

#endif
