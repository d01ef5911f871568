/* SPDX-License-Identifier: MIT */
/* Fetches the values and events that were written before this node joined.
 *
 * Until one member has sent all that it has, values are missing, and logs.c puts every
 * event into the rotated log, on which readers do not act. That phase must end before
 * users can see the node. So a new node requests the records immediately, instead of
 * waiting for the next round of gossip.
 *
 * Meanwhile it exchanges them with only one member. Otherwise two new nodes could agree
 * that there are none, and then treat all old events as new ones. */
#include "gossip/gossip_impl.h"

#define FIRST_RETRY_US (SECOND / 50)
/* After this time, stop asking, and leave the remaining records to ordinary gossip. */
#define LIMIT_US (5 * SECOND)

void gossip_catch_up_start(struct gossip *g)
{
	uint64_t until_us = boot_us() + LIMIT_US;

	g->catch_up = (struct catch_up){.is_active = true,
					.until_us = until_us,
					.ask_us = until_us,
					.retry_us = FIRST_RETRY_US};
}

static bool is_fetching(const struct gossip *g)
{
	return g->catch_up.is_active &&
	       (sb_is_new(g->channels[CHANNEL_EVENTS].sb) ||
		sb_is_new(g->channels[CHANNEL_MODEL].sb));
}

bool gossip_is_catching_up(const struct gossip *g)
{
	return is_fetching(g) || gossip_refresh_wake(g) != NEVER;
}

void gossip_catch_up_meet(struct gossip *g, const struct gossip_id *id)
{
	struct catch_up *c = &g->catch_up;

	if (!c->is_active || !gossip_id_is_zero(&c->member))
		return;
	c->member = *id;
	c->ask_us = boot_us();
	gossip_wake(g, c->ask_us);
}

bool gossip_catch_up_excludes(const struct gossip *g,
			      const struct channel *channel,
			      const struct gossip_id *id)
{
	return channel != &g->channels[CHANNEL_TRAITS] &&
	       g->catch_up.is_active && sb_is_new(channel->sb) &&
	       !gossip_id_equal(id, &g->catch_up.member);
}

uint64_t gossip_catch_up_wake(const struct gossip *g)
{
	return is_fetching(g) ? g->catch_up.ask_us : NEVER;
}

static void log_incomplete(struct gossip *g)
{
	if (sb_is_new(g->channels[CHANNEL_MODEL].sb))
		gossip_log(g, 4,
			   "the cluster's values have not all arrived yet; "
			   "until they have, some are missing from model/");
	if (sb_is_new(g->channels[CHANNEL_EVENTS].sb))
		gossip_log(g, 4,
			   "the cluster's earlier events have not all arrived "
			   "yet; until they have, new events also go to the "
			   "rotated logs, events/*.1");
}

bool gossip_catch_up_tick(struct gossip *g, uint64_t now_us)
{
	struct catch_up *c = &g->catch_up;

	if (now_us < gossip_catch_up_wake(g))
		return false;
	if (now_us >= c->until_us) {
		c->is_active = false;
		log_incomplete(g);
		return false;
	}
	c->ask_us = now_us + least(c->retry_us, c->until_us - now_us);
	c->retry_us *= 2;
	return true;
}
