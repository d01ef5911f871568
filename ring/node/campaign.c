/* SPDX-License-Identifier: MIT */
/* Standing for election when the leader is proven dead (holes 19).
 *
 * The voters stand one after the other, ordered by id, because nobody knows
 * which of them has the longest log. A voter whose log is shorter than another
 * one's is refused, and the next one stands at once. A voter that has given its
 * vote to another one does not stand, even if the proof reaches it only then: it
 * would depose the winner, and lose for lack of the winner's first entry. */
#include <errno.h>
#include <string.h>

#include "ring/ring_impl.h"

#define NEXT_MS	  50   /* between two voters, unless the first one loses */
#define AGAIN_MS  5    /* until a voter that was not ready tries again */
#define LATEST_MS 1000 /* by then the library's own timeout has passed */

void campaign_plan(struct ring *r)
{
	const struct log *l = &r->log;
	unsigned before = 0;

	if (r->campaign.at_ms != UINT64_MAX)
		return;
	for (size_t i = 0; i < l->n_voters; i++)
		before +=
			!gossip_id_equal(&l->voters[i].id, &l->status.leader) &&
			memcmp(&l->voters[i].id, &r->config.id,
			       sizeof(r->config.id)) < 0;
	r->campaign = (struct campaign){.dead_leader = l->status.leader,
					.term = l->status.leader_term,
					.at_ms = r->now_ms +
						 before * (uint64_t)NEXT_MS};
	r->campaign.until_ms = r->campaign.at_ms + LATEST_MS;
}

/* In a new term, this voter has voted for nobody: so it has refused another one
 * its vote. If this one is next, it need not wait any longer. */
static void move_up(struct ring *r)
{
	const struct group_status *s = &r->log.status;

	if (s->term == r->campaign.term || s->has_voted)
		return;
	r->campaign.term = s->term;
	if (r->campaign.at_ms <= r->now_ms + NEXT_MS)
		r->campaign.at_ms = r->now_ms;
}

void campaign_run(struct ring *r)
{
	const struct group_status *s = &r->log.status;

	if (r->campaign.at_ms == UINT64_MAX)
		return;
	move_up(r);
	if (r->now_ms < r->campaign.at_ms)
		return;
	r->campaign.at_ms = UINT64_MAX;
	/* The one that has our vote needs a round trip until it is heard. */
	if (s->has_voted && s->term != r->campaign.term)
		return;
	if (s->has_leader &&
	    !gossip_id_equal(&s->leader, &r->campaign.dead_leader))
		return;
	/* A voter is not ready while its last entries are still being
	 * written. */
	if (group_campaign(r->group, r->now_ms) == -EAGAIN &&
	    r->now_ms < r->campaign.until_ms)
		r->campaign.at_ms = r->now_ms + AGAIN_MS;
}
