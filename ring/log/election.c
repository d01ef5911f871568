/* SPDX-License-Identifier: MIT */
/* Replaces an unresponsive leader before the leases that it granted expire
 * (rule 33).
 *
 * libraft waits for one to two election timeouts, refuses every vote until its
 * own timer has expired, and resolves a split vote by waiting as long again.
 * That often takes longer than a lease. So after the leader has been silent for
 * a fixed time, all voters campaign at once, and agree on the better candidate:
 * the one with the longer log, or else with the lower raft id.
 *
 *   event                                 this server
 *   a better server requests a pre-vote   grants it, and withdraws
 *   a worse server requests a pre-vote    ignores it, and campaigns
 *   a worse server splits the vote        campaigns again soon
 *
 * This file only decides when to campaign, and drops messages, so it cannot
 * make an election unsafe. The better candidate may be unable to reach a
 * quorum, so after a few rounds only libraft's random timeouts apply. */
#include "ring/log/group_impl.h"

#include "gossip/base/util.h"

/* On a slow network, leader_timeout_ms() grows to at most lease_ms /
 * SILENCE_DIVISOR. */
#define SILENCE_DIVISOR 12
/* A leader without a quorum steps down after the election timeout. On a slow
 * network, that wait grows to at most lease_ms / QUORUM_DIVISOR. */
#define QUORUM_DIVISOR 2
/* After this many leader timeouts, only libraft's own timers apply. */
#define SILENCE_PERIODS_MAX 4
#define KEEPALIVE_MS	    2000 /* between messages to the other followers */

/* Return how long the leader may send no heartbeat before it is replaced. A
 * longer lease allows for longer network delays. */
static uint64_t leader_timeout_ms(const struct group *g)
{
	return most(least(g->lease_ms / SILENCE_DIVISOR, group_election_ms(g)),
		    SILENT_MS);
}

static uint64_t campaign_interval_ms(const struct group *g)
{
	return leader_timeout_ms(g) / 2;
}

static bool is_self_voter(const struct group *g)
{
	const struct raft_server *self =
		group_net_server(g, group_server_id(g));

	return self != NULL && self->role == RAFT_VOTER;
}

/* Return whether the rules of this file apply at at_ms. This server must be a
 * healthy voter, not the leader, and must have heard from a leader recently. */
static bool is_fast_election_active(const struct group *g, uint64_t at_ms)
{
	return g->feed.direct_at_ms != 0 && libraft_state(g) != RAFT_LEADER &&
	       at_ms < g->feed.direct_at_ms +
			       SILENCE_PERIODS_MAX * leader_timeout_ms(g) &&
	       !g->is_moved && !g->failed && !g->stalled && is_self_voter(g);
}

/* Return when the leader times out, counted from its last message or the start
 * of the term, whichever is later. Relayed messages do not count, because a
 * leader that reaches a majority only through relays cannot commit. Heartbeats
 * need no flush, but the first one of a term waits for the votes. */
static uint64_t leader_deadline_ms(const struct group *g)
{
	uint64_t first_ms =
		most(leader_timeout_ms(g), VOTE_FLUSHES * group_flush_ms(g));

	return most(g->feed.direct_at_ms + leader_timeout_ms(g),
		    g->election.term_ms + first_ms);
}

/* Make libraft's election timer expire now. */
static void start_campaign(struct group *g)
{
	g->election.stood_ms = g->now_ms;
	libraft_stand(g);
}

/* Return whether this server is a better candidate than p, the sender of
 * request. */
static bool is_better_candidate(struct group *g, const struct peer *p,
				const struct raft_request_vote *request)
{
	uint64_t last = raft_last_index(&g->raft);
	uint64_t term = libraft_term_at(g, last);

	if (term != request->last_log_term)
		return term > request->last_log_term;
	if (last != request->last_log_index)
		return last > request->last_log_index;
	return group_server_id(g) < p->server && libraft_can_stand(g);
}

/* Apply the table at the top of this file. Returns whether to pass the request
 * on to libraft. */
static bool filter_vote_request(struct group *g, const struct peer *p,
				struct raft_request_vote *request)
{
	if (libraft_is_in_vote(g) && !request->pre_vote &&
	    request->term == raft_current_term(&g->raft) &&
	    is_better_candidate(g, p, request))
		g->election.split_ms = g->now_ms;
	if (!is_fast_election_active(g, g->now_ms) ||
	    g->now_ms < leader_deadline_ms(g) || libraft_is_in_vote(g))
		return true;
	if (request->pre_vote && request->term > raft_current_term(&g->raft)) {
		if (is_better_candidate(g, p, request)) {
			start_campaign(g);
			return false;
		}
		g->election.yields_until_ms =
			g->now_ms + campaign_interval_ms(g);
	}
	/* Libraft may still be following the silent leader. */
	request->disrupt_leader = true;
	return true;
}

/* Return whether to pass a RequestVote, or its result, on to libraft. */
bool group_election_takes(struct group *g, const struct peer *p,
			  struct raft_message *m)
{
	if (m->type == RAFT_REQUEST_VOTE)
		return filter_vote_request(g, p, &m->request_vote);
	return !m->request_vote_result.pre_vote ||
	       g->now_ms >= g->election.yields_until_ms;
}

/* Return when this server should next campaign, or NEVER. Even a relayed
 * message from the leader postpones that. */
uint64_t group_election_due_ms(const struct group *g)
{
	const struct election *e = &g->election;
	uint64_t at_ms = leader_deadline_ms(g);

	if (libraft_is_in_vote(g)) {
		if (e->split_ms == 0)
			return NEVER;
		at_ms = e->split_ms + campaign_interval_ms(g);
	}
	at_ms = most(at_ms, e->stood_ms + campaign_interval_ms(g));
	if (g->leader_heard_ms != NEVER)
		at_ms = most(at_ms,
			     g->leader_heard_ms + campaign_interval_ms(g));
	return is_fast_election_active(g, most(at_ms, g->now_ms)) ? at_ms
								  : NEVER;
}

void group_election_note_term(struct group *g)
{
	if (g->election.term == raft_current_term(&g->raft))
		return;
	g->election.term = raft_current_term(&g->raft);
	g->election.term_ms = g->now_ms;
	g->election.split_ms = 0;
}

/* Return whether an election may need a connection between this server and
 * s. */
static bool needs_stream(const struct group *g, const struct raft_server *s,
			 bool is_voter)
{
	return s->id != g->feed.sign.server &&
	       (is_voter ? s->role != RAFT_SPARE : s->role == RAFT_VOTER);
}

static unsigned count_needed_streams(const struct group *g)
{
	const struct raft_configuration *c = libraft_servers(g);
	bool is_voter = is_self_voter(g);
	unsigned n = 0;

	for (unsigned i = 0; i < c->n; i++)
		n += needs_stream(g, &c->servers[i], is_voter);
	return n;
}

/* Keep the streams to the other followers open. Followers normally exchange no
 * messages, so the streams would be closed when an election needs them, and
 * packet loss can delay a new stream by up to a second. The keepalive is a
 * harmless message: it says that this server does not read the log from the
 * recipient. */
static void send_keepalives(struct group *g)
{
	const struct raft_configuration *c = libraft_servers(g);
	bool is_voter = is_self_voter(g);

	g->election.keepalive_ms = g->now_ms + KEEPALIVE_MS;
	g->election.n_streams = count_needed_streams(g);
	for (unsigned i = 0; i < c->n; i++) {
		const struct raft_server *s = &c->servers[i];
		struct wire_message m = {.from = group_server_id(g),
					 .to = s->id,
					 .kind = WIRE_ASK,
					 .ask.is_over = true};
		struct gossip_id node;

		/* Skip this node by node id, not raft id: if it has lost its
		 * log, its old raft id may still be listed. */
		if (needs_stream(g, s, is_voter) &&
		    group_net_node(g, s->id, s->address, &node) &&
		    !gossip_id_equal(&node, &g->config.node))
			group_net_post(g, &node, false, &m);
	}
}

/* Build a TimeoutNow message, which tells its recipient to campaign at once. */
struct raft_message group_timeout_now(struct group *g)
{
	raft_index last = libraft_last_index(g);

	return (struct raft_message){
		.type = RAFT_TIMEOUT_NOW,
		.timeout_now = {.version = 1,
				.term = raft_current_term(&g->raft),
				.last_log_index = last,
				.last_log_term = libraft_term_at(g, last)}};
}

/* Choose the voter that was heard from last. libraft would choose the first
 * voter that has all entries, even if that voter has died since. */
const struct peer *group_next_leader(const struct group *g)
{
	const struct raft_configuration *c = libraft_servers(g);
	const struct peer *best = NULL;

	for (unsigned i = 0; i < c->n; i++) {
		const struct peer *p = group_net_peer(g, c->servers[i].id);

		if (c->servers[i].role == RAFT_VOTER && p != NULL &&
		    p->heard_ms != NEVER &&
		    (best == NULL || p->heard_ms > best->heard_ms))
			best = p;
	}
	return best;
}

/* A leader that loses its quorum steps down. The followers may have received its
 * heartbeats until then, and would wait for a full timeout. To avoid that delay,
 * the leader tells one follower to campaign. */
void group_election_tick_library(struct group *g)
{
	if (libraft_state(g) != RAFT_LEADER) {
		g->tick_cb(&g->io);
		return;
	}
	const struct peer *next = group_next_leader(g);
	uint64_t quorum_ms = group_election_ms(g);

	if (g->lease_ms != 0)
		quorum_ms =
			least(most(g->lease_ms / QUORUM_DIVISOR, ELECTION_MS),
			      quorum_ms);
	/* libraft also gives up a transfer after that time. */
	if (libraft_is_transferring(g))
		quorum_ms = most(quorum_ms, VOTE_FLUSHES * group_flush_ms(g));
	libraft_tick_leader(g, quorum_ms);
	if (libraft_state(g) == RAFT_LEADER || next == NULL)
		return;
	struct raft_message m = group_timeout_now(g);

	group_net_message(g, next, false, &m);
}

void group_election_tick(struct group *g)
{
	if (g->now_ms >= group_election_due_ms(g))
		start_campaign(g);
	if (libraft_state(g) == RAFT_FOLLOWER && !g->feed.has_feeder &&
	    feed_is_direct(&g->feed, g->now_ms) &&
	    (g->now_ms >= g->election.keepalive_ms ||
	     count_needed_streams(g) > g->election.n_streams))
		send_keepalives(g);
}

void group_set_lease(struct group *g, uint32_t lease_ms)
{
	g->lease_ms = lease_ms;
}
