/* SPDX-License-Identifier: MIT */
#include "tests/sim/node_group.h"

#include "ring/disk/wal_impl.h"
#include "ring/log/group_impl.h"
#include "ring/machine/machine_impl.h"
#include "tests/unit/log/places.h"

bool group_set_waiting(struct group *g, bool waits)
{
	return atomic_exchange(&g->log_full, waits) != waits;
}

void group_given(const struct group *g, uint64_t *bytes, uint64_t *entries)
{
	*bytes = g->bytes_appended;
	*entries = g->n_entries;
}

bool group_fits(const struct group *g, uint64_t bytes)
{
	struct wal *w = g->wal;
	uint64_t spare = atomic_load(&w->spare_bytes);

	return bytes <= atomic_load(&w->left) ||
	       bytes + WAL_BLOCK + WAL_CLOSE <= spare;
}

void group_forget_lag(struct group *g)
{
	g->lag = (struct lag){0};
}

bool group_feeds(const struct group *g)
{
	return g->feed.n_readers > 0;
}

void group_forget_places(void)
{
	places_forget();
}

bool group_has_right_servers(const struct group *g, uint64_t *checked_snapshot)
{
	bool is_new = libraft_snapshot(g).index != *checked_snapshot &&
		      !libraft_is_installing(g);

	if (is_new)
		*checked_snapshot = libraft_snapshot(g).index;
	return places_accept_log(g) && (!is_new || places_accept_snapshot(g));
}

void machine_set_memory(struct machine *k, uint64_t ms)
{
	k->remember_ms = ms;
}

void entry_times(const void *entry, size_t len, uint64_t *now_ms,
		 uint64_t *wall_us)
{
	struct bytes_in in = bytes_in_of(entry, len);
	struct entry_head head;

	entry_head(&in, &head);
	*now_ms = head.now_ms;
	*wall_us = head.wall_us;
}
