/* SPDX-License-Identifier: MIT */
/* The list of members for the next start; keep.c writes it. */
#include <time.h>

#include "gossip/gossip_impl.h"

#define SOON_US (SECOND / 50)

static uint64_t wall_s(void)
{
	return (uint64_t)time(NULL);
}

static bool is_pinned(const struct gossip *g, const struct facts *facts)
{
	return g->swim != NULL && swim_is_pinned(g->swim, &facts->id);
}

static void drop_kept(struct gossip *g, size_t i)
{
	facts_drop(&g->pool, g->kept[i].facts);
	g->kept[i] = g->kept[--g->n_kept];
	g->is_kept_changed = true;
}

/* If the disk is full, do not write earlier than planned. */
void gossip_kept_soon(struct gossip *g)
{
	uint64_t soon_us = boot_us() + SOON_US;

	if (g->is_full)
		return;
	if (soon_us < g->keep_us)
		g->keep_us = soon_us;
	if (soon_us < g->chores_us)
		g->chores_us = soon_us;
	gossip_wake(g, g->chores_us);
}

/* After a power failure of all nodes, a member that is still on some disk would
 * be missing again. */
void gossip_kept_forget(struct gossip *g, const struct gossip_id *id)
{
	for (size_t i = g->n_kept; i-- > 0;) {
		if (!gossip_id_equal(&g->kept[i].facts->id, id))
			continue;
		drop_kept(g, i);
		gossip_kept_soon(g);
	}
}

/* Add a member to the list. If it is full, the one seen least recently
 * makes room, unless it is pinned. */
static void add_kept(struct gossip *g, const struct kept_peer *peer)
{
	size_t oldest = SIZE_MAX;

	if (g->kept == NULL)
		g->kept = xcalloc(KEPT_MAX, sizeof(*g->kept));
	for (size_t i = 0; i < g->n_kept; i++)
		if (!is_pinned(g, g->kept[i].facts) &&
		    (oldest == SIZE_MAX ||
		     g->kept[i].seen_s < g->kept[oldest].seen_s))
			oldest = i;
	if (g->n_kept == KEPT_MAX)
		drop_kept(g, oldest);
	g->kept[g->n_kept++] = *peer;
}

void gossip_kept_meet(struct gossip *g, const struct facts *facts)
{
	for (size_t i = g->n_kept; i-- > 0;) {
		const struct facts *f = g->kept[i].facts;

		if (f == facts)
			return;
		/* the member has moved, or lives at that address now */
		if (gossip_id_equal(&f->id, &facts->id) ||
		    (gossip_addr_equal(&f->addr, &facts->addr) &&
		     !is_pinned(g, f)))
			drop_kept(g, i);
	}
	add_kept(g, &(struct kept_peer){.facts = facts_keep(facts),
					.seen_s = wall_s()});
	g->is_kept_changed = true;
	gossip_kept_soon(g);
}

void gossip_kept_load(struct gossip *g, const struct records_member *m)
{
	struct kept_peer peer = {.facts = facts_of(&g->pool, &m->id, m->version,
						   m->facts, m->len),
				 .seen_s = m->seen_s};

	if (peer.facts != NULL)
		add_kept(g, &peer);
}

void gossip_kept_put(struct gossip *g)
{
	char address[GOSSIP_ADDR_SIZE];

	if (!g->is_kept_changed)
		return;
	g->is_kept_changed = false;
	records_drop_members(g->batch);
	for (size_t i = 0; i < g->n_kept; i++) {
		const struct facts *f = g->kept[i].facts;

		net_addr_text(&f->addr, address);
		records_put_member(
			g->batch,
			&(struct records_member){.id = f->id,
						 .address = address,
						 .seen_s = g->kept[i].seen_s,
						 .version = f->version,
						 .facts = f->attrs,
						 .len = f->len});
	}
}

void gossip_kept_finish(struct gossip *g)
{
	while (g->n_kept > 0)
		drop_kept(g, g->n_kept - 1);
	free(g->kept);
}
