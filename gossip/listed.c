/* SPDX-License-Identifier: MIT */
/* Passes the bootstrap list to swim/listed.c, which pings its addresses.
 *
 * Only a few of the members with the same list send those pings. To find each other,
 * members publish the hash of their list as a trait. Members with another list would not
 * ping these addresses. */
#include "gossip/bootstrap.h"
#include "gossip/gossip_impl.h"

#define LIST_TRAIT "join-list"

struct watch {
	struct gossip *gossip;
	uint64_t list_hash;
};

static bool is_shared_by(void *data, const struct gossip_id *id)
{
	const struct watch *w = data;
	struct trait trait;

	if (!traits_get(w->gossip->traits, id, LIST_TRAIT, &trait))
		return false;
	struct bytes_in in = bytes_in_of(trait.value, trait.value_len);

	return bytes_u64(&in) == w->list_hash;
}

static bool is_self(void *data, const struct gossip_addr *addr)
{
	const struct watch *w = data;

	return gossip_join_is_self(w->gossip, addr);
}

static void publish(const struct watch *w)
{
	uint8_t value[sizeof(w->list_hash)];
	struct bytes_out out = bytes_out_of(value, sizeof(value));

	bytes_put_u64(&out, w->list_hash);
	traits_set(w->gossip->traits, LIST_TRAIT, value, out.len);
	gossip_traits_done(w->gossip);
}

void gossip_listed_tick(struct gossip *g)
{
	struct address_list list;

	if (g->bootstrapper == NULL)
		return;
	gossip_bootstrap_list(g, &list);
	struct watch w = {g, gossip_bootstrap_hash(&list)};
	struct swim_list watched = {.addrs = list.addrs,
				    .n = list.n,
				    .is_complete = list.unresolved == NULL &&
						   list.n <= ADDRESS_LIST_MAX,
				    .is_shared_by = is_shared_by,
				    .is_self = is_self,
				    .data = &w};

	publish(&w);
	swim_watch(g->swim, boot_us(), &watched, &g->swim_out);
	gossip_swim_done(g);
}

bool gossip_bootstrap_is_list_silent(const struct gossip *g)
{
	struct swim_stats stats;

	swim_stats(g->swim, &stats);
	return stats.is_list_silent;
}
