/* SPDX-License-Identifier: MIT */
/* Counts how often each secret key was removed, so that keys.c can tell whether a
 * request to add a key was made before or after a removal.
 *
 * Each member publishes the counts of its latest removals as the trait
 * "key-removals". The highest count of any member is the valid one. The trait is
 * stored like all others, and is published again after a restart. It has these
 * entries, the newest first (integers little-endian):
 *
 *	0  id     8   of the key
 *	8  count  4 */
#include <string.h>

#include "gossip/base/util.h"
#include "gossip/gossip_impl.h"

#define ENTRY_BYTES 12
#define ENTRIES_MAX 16

static uint32_t count_in(const struct trait *trait, uint64_t id)
{
	struct bytes_in in = bytes_in_of(trait->value, trait->value_len);

	while (bytes_left(&in) >= ENTRY_BYTES) {
		uint64_t key = bytes_u64(&in);
		uint32_t count = bytes_u32(&in);

		if (key == id)
			return count;
	}
	return 0;
}

uint32_t gossip_removals_count(const struct gossip *g, uint64_t id)
{
	struct trait trait;
	uint32_t count = 0;

	for (size_t at = 0; traits_next(g->traits, &at, &trait);)
		if (trait.key_len == strlen(WORD_REMOVALS) &&
		    memcmp(trait.key, WORD_REMOVALS, trait.key_len) == 0)
			count = (uint32_t)most(count, count_in(&trait, id));
	return count;
}

void gossip_removals_record(struct gossip *g, uint64_t id, uint32_t count)
{
	uint8_t value[ENTRIES_MAX * ENTRY_BYTES];
	struct bytes_out out = bytes_out_of(value, sizeof(value));
	struct trait own;

	if (!traits_get(g->traits, &g->config.self, WORD_REMOVALS, &own))
		own = (struct trait){.value = value};
	if (count <= count_in(&own, id))
		return;
	struct bytes_in in = bytes_in_of(own.value, own.value_len);

	bytes_put_u64(&out, id);
	bytes_put_u32(&out, count);
	while (bytes_left(&in) >= ENTRY_BYTES && out.len < sizeof(value)) {
		uint64_t other = bytes_u64(&in);
		uint32_t other_count = bytes_u32(&in);

		if (other == id)
			continue;
		bytes_put_u64(&out, other);
		bytes_put_u32(&out, other_count);
	}
	traits_set(g->traits, WORD_REMOVALS, value, out.len);
	gossip_traits_done(g);
	gossip_kept_soon(g);
}

void gossip_removals_renew(struct gossip *g)
{
	struct trait own;

	/* traits_set() copies the value before it drops the old one. */
	if (traits_get(g->traits, &g->config.self, WORD_REMOVALS, &own))
		traits_set(g->traits, WORD_REMOVALS, own.value, own.value_len);
}
