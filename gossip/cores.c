/* SPDX-License-Identifier: MIT */
/* Carries out what the cores ask for: sends their packets at once, notes their
 * events, and sets the timer. */
#include "gossip/gossip_impl.h"

static void send_swim(struct gossip *g, const struct swim_send *s)
{
	const uint8_t *bytes = g->swim_out.bytes + s->at;

	if (!s->on_stream)
		net_packet(g->net, &s->to, NET_SWIM, bytes, s->len);
	else /* dropped if there is no room: swim asks again */
		net_send(g->net, &s->to, NULL, GOSSIP_URGENT, NET_SWIM, bytes,
			 s->len);
}

void gossip_swim_done(struct gossip *g)
{
	struct swim_out *out = &g->swim_out;

	g->swim_wake_us = out->wake_us;
	for (size_t i = 0; i < out->n_sends; i++)
		send_swim(g, &out->sends[i]);
	for (size_t i = 0; i < out->n_events; i++)
		gossip_members_event(g, &out->events[i]);
	swim_out_clear(out);
	/* A core does not set wake_us in calls that do nothing: keep
	 * the value. */
	out->wake_us = g->swim_wake_us;
	gossip_wake(g, g->swim_wake_us);
}

static enum gossip_lane lane_of(const struct gossip *g, const struct channel *c)
{
	static const enum gossip_lane lanes[N_CHANNELS] = {
		[CHANNEL_TRAITS] = GOSSIP_LANE_TRAITS,
		[CHANNEL_MODEL] = GOSSIP_LANE_VALUES,
		[CHANNEL_EVENTS] = GOSSIP_LANE_EVENTS,
	};

	return lanes[c - g->channels];
}

bool gossip_channel_has_backlog(const struct gossip *g, const struct channel *c,
				const struct gossip_id *to)
{
	struct traffic t = {0};
	struct swim_view view;

	if (swim_find(g->swim, to, &view))
		net_add_traffic(g->net, &view.facts->addr, to, lane_of(g, c),
				&t);
	return traffic_has_backlog(&t);
}

static void send_record(struct gossip *g, const struct channel *c,
			const struct sb_send *s)
{
	const uint8_t *bytes = g->sb_out.bytes + s->at;
	struct swim_view view;

	if (!swim_find(g->swim, &s->to, &view))
		return;
	if (!s->on_stream)
		net_packet(g->net, &view.facts->addr, NET_RECORDS, bytes,
			   s->len);
	else
		net_send(g->net, &view.facts->addr, &s->to, lane_of(g, c),
			 NET_RECORDS, bytes, s->len);
}

void gossip_channel_done(struct gossip *g, struct channel *c)
{
	struct sb_out *out = &g->sb_out;

	c->wake_us = out->wake_us;
	for (size_t i = 0; i < out->n_sends; i++)
		if (!gossip_catch_up_excludes(g, c, &out->sends[i].to))
			send_record(g, c, &out->sends[i]);
	sb_out_clear(out);
	if (g->has_events) { /* events are shown when they are on disk */
		g->has_events = false;
		gossip_keep(g);
	}
	gossip_wake(g, c->wake_us);
}

void gossip_channel_tick(struct gossip *g, struct channel *c, uint64_t now_us)
{
	sb_tick(c->sb, now_us, &g->sb_out);
	gossip_channel_done(g, c);
}

void gossip_values_fetch(struct gossip *g, const struct gossip_id *from)
{
	struct channel *c = &g->channels[CHANNEL_MODEL];

	if (g->phase != PHASE_MEMBER || g->is_closing)
		return;
	sb_fetch(c->sb, boot_us(), from, &g->sb_out);
	gossip_channel_done(g, c);
}

void gossip_traits_done(struct gossip *g)
{
	if (g->phase == PHASE_MEMBER)
		gossip_channel_tick(g, &g->channels[CHANNEL_TRAITS], boot_us());
}
