/* SPDX-License-Identifier: MIT */
/* Sends the last values and events of a stopping node, which may never start again.
 *
 * The node offers them until all reachable members have them. One member would not be
 * enough, because it may be stopping, too. Meanwhile the database is being closed, so
 * the node accepts no records. */
#include "gossip/gossip_impl.h"

#define LIMIT_US (SECOND / 2)

void gossip_flush_on_close(struct gossip *g)
{
	if (g->phase != PHASE_MEMBER)
		return;
	g->is_flushing = true;
	g->flush_until_us = boot_us() + LIMIT_US;
	gossip_values_tell_all(g);
	for (unsigned i = 0; i < N_CHANNELS; i++)
		sb_refuse_records(g->channels[i].sb);
}

/* Returns whether a reachable member has not yet acknowledged our records. */
static bool offer(struct gossip *g, struct channel *c, uint64_t now_us)
{
	bool is_pending = sb_offer(c->sb, now_us, &g->sb_out);

	gossip_channel_done(g, c);
	return is_pending;
}

static void log_if_unreplicated(struct gossip *g, const struct channel *c)
{
	if (!sb_is_replicated(c->sb))
		gossip_log(g, 5,
			   "no other member has confirmed this node's latest "
			   "changes in %s/; %s",
			   c->kind,
			   g->is_full ? "those that could not be saved are lost"
				      : "they are sent when it starts again");
}

void gossip_flush_tick(struct gossip *g, uint64_t now_us)
{
	struct channel *values = &g->channels[CHANNEL_MODEL];
	struct channel *events = &g->channels[CHANNEL_EVENTS];
	bool has_values = offer(g, values, now_us);
	bool has_events = offer(g, events, now_us);

	if ((has_values || has_events) && now_us < g->flush_until_us)
		return;
	g->is_flushing = false;
	log_if_unreplicated(g, values);
	log_if_unreplicated(g, events);
}
