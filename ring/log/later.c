/* SPDX-License-Identifier: MIT */
/* Small entries that a peer need not have at once.
 *
 * A commit needs a majority, not everybody. So a small entry goes at once only
 * to as many voters as that takes: to those that have acknowledged most, and
 * among these to the fastest. The other peers get it a moment later, with what
 * has come since, and with the commit index. So there are fewer messages and
 * fewer writes. A voter that stops answering costs one such moment: then another
 * one is ahead of it.
 *
 * A node that has asked for an entry gets it at once in any case. */
#include "ring/log/group_impl.h"

#define SMALL_BYTES 1024
#define ASKED_MS    20 /* by then the entry that a node asked for is proposed */
#define SLOWER_MS   1  /* this is not worth another message */

static bool is_expecting(const struct group *g, const struct peer *p)
{
	return p->expects_ms != 0 && g->now_ms - p->expects_ms < ASKED_MS;
}

void group_later_sent(const struct group *g, struct peer *p, uint64_t last)
{
	if (p->timed_index != 0)
		return;
	p->timed_index = last;
	p->timed_ms = g->now_ms;
}

void group_later_answered(const struct group *g, struct peer *p, uint64_t last)
{
	if (p->timed_index == 0 || last < p->timed_index)
		return;
	pace_add(&p->answers, g->now_ms - p->timed_ms);
	p->timed_index = 0;
}

/* Should q get an entry before p does, which has asked for none? */
static bool is_ahead(const struct group *g, const struct peer *q,
		     const struct peer *p, bool is_listed_before)
{
	uint64_t has_q = group_net_match(g, q), has_p = group_net_match(g, p);
	uint64_t q_ms = pace_ms(&q->answers), p_ms = pace_ms(&p->answers);

	if (has_q != has_p)
		return has_q > has_p;
	if (is_expecting(g, q) && q_ms <= p_ms + SLOWER_MS)
		return true;
	return q_ms != p_ms ? q_ms < p_ms : is_listed_before;
}

/* Can a commit do without p, because enough others are at least as fast? One of
 * them is the leader, unless its own disk is slow. */
static bool can_wait(const struct group *g, const struct peer *p)
{
	const struct raft_configuration *c = libraft_servers(g);
	unsigned n_voters = 0;
	unsigned n_first =
		pace_ms(&g->writes) <= pace_ms(&p->answers) + SLOWER_MS;
	bool is_before = true; /* in the list of voters: breaks ties */

	for (unsigned i = 0; i < c->n; i++) {
		const struct peer *q = group_net_peer(g, c->servers[i].id);

		if (c->servers[i].role != RAFT_VOTER)
			continue;
		is_before &= q != p;
		n_voters++;
		n_first += q != NULL && q != p && !group_net_is_silent(g, q) &&
			   is_ahead(g, q, p, is_before);
	}
	return n_first > n_voters / 2;
}

static bool is_small(const struct raft_append_entries *a)
{
	size_t bytes = 0;

	for (unsigned i = 0; i < a->n_entries; i++) {
		bytes += a->entries[i].buf.len;
		if (a->entries[i].type != RAFT_COMMAND || bytes > SMALL_BYTES)
			return false;
	}
	return a->n_entries > 0;
}

void group_expect(struct group *g, uint64_t now_ms,
		  const struct gossip_id *node)
{
	group_set_time(g, now_ms);
	for (size_t i = 0; i < g->n_peers; i++)
		if (gossip_id_equal(&g->peers[i]->node, node))
			g->peers[i]->expects_ms = g->now_ms;
}

bool group_later_put(const struct group *g, struct peer *p,
		     const struct raft_append_entries *a)
{
	uint64_t first = a->prev_log_index + 1;

	/* A silent peer must hear the heartbeat that this message is, too. */
	if (group_net_is_silent(g, p) || is_expecting(g, p) || !is_small(a) ||
	    !can_wait(g, p))
		return false;
	if (p->later_first == 0 || first < p->later_first)
		p->later_first = first;
	p->later_last = a->prev_log_index + a->n_entries;
	return true;
}

bool group_later_take(struct group *g, struct peer *p, struct raft_message *out)
{
	uint64_t first = p->later_first, last = p->later_last;

	if (first == 0)
		return false;
	p->later_first = 0;
	uint64_t term = libraft_term_at(g, first - 1);

	if (raft_state(&g->raft) != RAFT_LEADER || (term == 0 && first > 1) ||
	    tail_at(&g->tail, first) == NULL || tail_at(&g->tail, last) == NULL)
		return false;
	*out = (struct raft_message){
		.type = RAFT_APPEND_ENTRIES,
		.append_entries = {.version = 1,
				   .term = raft_current_term(&g->raft),
				   .prev_log_index = first - 1,
				   .prev_log_term = term,
				   .leader_commit = raft_commit_index(&g->raft),
				   .entries = group_tail_entries(
					   g, first, last - first + 1),
				   .n_entries = (unsigned)(last - first + 1)}};
	return true;
}
