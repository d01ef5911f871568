/* SPDX-License-Identifier: MIT */
/* Fetches the values that were written while this node was down (S9).
 *
 * A node starts stale, and asks one member after another until it has all values of one
 * that is not stale. So nodes that restart together do not confirm each other's old values.
 * If all reachable members are stale, it needs the values of each.
 *
 * A node that has met nobody stays stale, but does not delay its caller for long. It may
 * be waiting for a quorum, so the time limit begins when it meets the first member. */
#include "gossip/gossip_impl.h"

/* Times are counted in ticks, because loading the keys can block the loop at the start. */
#define TICK_US	      (SECOND / 100)
#define CONTACT_TICKS 25 /* for the known members to show that they are up */
#define LIMIT_TICKS   500

static struct sb *values_sb(const struct gossip *g)
{
	return g->channels[CHANNEL_MODEL].sb;
}

void gossip_refresh_start(struct gossip *g)
{
	sb_set_stale(values_sb(g), g->n_kept > 0 || g->n_joins > 0);
}

void gossip_refresh_meet(struct gossip *g)
{
	if (g->refresh.has_met)
		return;
	g->refresh = (struct refresh){.has_met = true};
	gossip_wake(g, gossip_refresh_wake(g));
}

static bool awaits_contact(const struct gossip *g)
{
	struct swim_view view;

	if (g->refresh.n_ticks >= CONTACT_TICKS)
		return false;
	for (size_t i = 0; i < g->n_kept; i++)
		if (!swim_find(g->swim, &g->kept[i].facts->id, &view) ||
		    !view.is_verified || view.status != MEMBER_ALIVE)
			return true;
	return false;
}

uint64_t gossip_refresh_wake(const struct gossip *g)
{
	bool is_active = sb_is_stale(values_sb(g)) &&
			 (g->refresh.has_met || awaits_contact(g));

	return is_active ? g->refresh.tick_us : NEVER;
}

bool gossip_refresh_tick(struct gossip *g, uint64_t now_us)
{
	struct refresh *r = &g->refresh;
	struct sb *sb = values_sb(g);

	if (now_us < gossip_refresh_wake(g))
		return false;
	r->tick_us = now_us + TICK_US;
	if (++r->n_ticks > LIMIT_TICKS) {
		gossip_log(g, 4,
			   "the cluster's values have not all arrived yet; "
			   "until they have, some in model/ may be outdated");
		sb_set_stale(sb, false);
		return false;
	}
	if (sb_pull_next(sb, now_us, &g->sb_out))
		return true;
	if (r->has_met && !awaits_contact(g))
		sb_set_stale(sb, false);
	return false;
}
