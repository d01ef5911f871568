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

#define SILENCE_PART 12 /* of a lease, if the servers are distant */
#define QUORUM_PART                                                            \
	2 /* of a lease: how long a distant leader waits for answers */
#define SILENCES     4	  /* after so many, the library decides alone */
#define KEEPALIVE_MS 2000 /* between messages to the other followers */

/* Get the time without a heartbeat after which the leader is replaced. A longer
 * lease leaves room for a network that holds messages up for longer. */
static uint64_t silence_ms(const struct group *g)
{
	return most(least(g->lease_ms / SILENCE_PART, group_election_ms(g)),
		    SILENT_MS);
}

static uint64_t round_ms(const struct group *g)
{
	return silence_ms(g) / 2;
}

static bool votes(const struct group *g)
{
	const struct raft_server *self =
		group_net_server(g, group_server_id(g));

	return self != NULL && self->role == RAFT_VOTER;
}

/* Was the last leader heard so recently that this file acts at that time? */
static bool is_recent(const struct group *g, uint64_t at_ms)
{
	return g->feed.direct_at_ms != 0 && libraft_state(g) != RAFT_LEADER &&
	       at_ms < g->feed.direct_at_ms + SILENCES * silence_ms(g) &&
	       !g->is_moved && !g->failed && !g->stalled && votes(g);
}

/* Get the time from which a leader is overdue: after its last message, or after
 * the last vote has begun. Only the leader's own messages count: if a majority
 * hears it only by way of others, it cannot commit. */
static uint64_t overdue_ms(const struct group *g)
{
	return most(g->feed.direct_at_ms, g->election.term_ms) + silence_ms(g);
}

/* Make the library's election timer expire now. */
static void stand(struct group *g)
{
	g->election.stood_ms = g->now_ms;
	libraft_stand(g);
}

/* Is this server a better candidate than p, which has sent that request? */
static bool is_better(struct group *g, const struct peer *p,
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

static bool takes_request(struct group *g, const struct peer *p,
			  struct raft_request_vote *request)
{
	if (libraft_is_in_vote(g) && !request->pre_vote &&
	    request->term == raft_current_term(&g->raft) &&
	    is_better(g, p, request))
		g->election.split_ms = g->now_ms;
	if (!is_recent(g, g->now_ms) || g->now_ms < overdue_ms(g) ||
	    libraft_is_in_vote(g))
		return true;
	if (request->pre_vote && request->term > raft_current_term(&g->raft)) {
		if (is_better(g, p, request)) {
			stand(g);
			return false;
		}
		g->election.yields_until_ms = g->now_ms + round_ms(g);
	}
	request->disrupt_leader = true; /* the library may still follow it */
	return true;
}

bool group_election_takes(struct group *g, const struct peer *p,
			  struct raft_message *m)
{
	if (m->type == RAFT_REQUEST_VOTE)
		return takes_request(g, p, &m->request_vote);
	return !m->request_vote_result.pre_vote ||
	       g->now_ms >= g->election.yields_until_ms;
}

/* A voter that hears from the leader through other nodes does not campaign. */
uint64_t group_election_due_ms(const struct group *g)
{
	const struct election *e = &g->election;
	uint64_t at_ms = overdue_ms(g);

	if (libraft_is_in_vote(g)) {
		if (e->split_ms == 0)
			return NEVER;
		at_ms = e->split_ms + round_ms(g);
	}
	at_ms = most(at_ms, e->stood_ms + round_ms(g));
	if (g->leader_heard_ms != NEVER)
		at_ms = most(at_ms, g->leader_heard_ms + round_ms(g));
	return is_recent(g, most(at_ms, g->now_ms)) ? at_ms : NEVER;
}

void group_election_note_term(struct group *g)
{
	if (g->election.term == raft_current_term(&g->raft))
		return;
	g->election.term = raft_current_term(&g->raft);
	g->election.term_ms = g->now_ms;
	g->election.split_ms = 0;
}

/* Could this server and s have to talk in an election? */
static bool needs_stream(const struct group *g, const struct raft_server *s,
			 bool is_voter)
{
	return s->id != g->feed.sign.server &&
	       (is_voter ? s->role != RAFT_SPARE : s->role == RAFT_VOTER);
}

static unsigned count_streams(const struct group *g)
{
	const struct raft_configuration *c = libraft_servers(g);
	bool is_voter = votes(g);
	unsigned n = 0;

	for (unsigned i = 0; i < c->n; i++)
		n += needs_stream(g, &c->servers[i], is_voter);
	return n;
}

/* Followers have nothing to say to each other, so their streams would be closed
 * when an election needs them; and lost packets delay a new stream by up to a
 * second. The message says that this server does not read from the other. */
static void keep_streams(struct group *g)
{
	const struct raft_configuration *c = libraft_servers(g);
	bool is_voter = votes(g);

	g->election.keepalive_ms = g->now_ms + KEEPALIVE_MS;
	g->election.n_streams = count_streams(g);
	for (unsigned i = 0; i < c->n; i++) {
		const struct raft_server *s = &c->servers[i];
		struct wire_message m = {.from = group_server_id(g),
					 .to = s->id,
					 .kind = WIRE_ASK,
					 .ask.is_over = true};
		struct gossip_id node;

		/* Compare nodes: one that has lost its log may find its former
		 * server here. */
		if (needs_stream(g, s, is_voter) &&
		    group_net_node(g, s->id, s->address, &node) &&
		    !gossip_id_equal(&node, &g->config.node))
			group_net_post(g, &node, false, &m);
	}
}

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

/* The library would choose the first voter that has all entries, even if that
 * one has died since. */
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

/* A leader that loses its quorum steps down. The others may still receive its
 * heartbeats, and would only start their timeouts then. So it tells one of them
 * to campaign. */
void group_election_tick_library(struct group *g)
{
	if (libraft_state(g) != RAFT_LEADER) {
		g->tick_cb(&g->io);
		return;
	}
	const struct peer *next = group_next_leader(g);
	uint64_t quorum_ms = group_election_ms(g);

	if (g->lease_ms != 0)
		quorum_ms = least(most(g->lease_ms / QUORUM_PART, ELECTION_MS),
				  quorum_ms);
	libraft_tick_leader(g, quorum_ms);
	if (libraft_state(g) == RAFT_LEADER || next == NULL)
		return;
	struct raft_message m = group_timeout_now(g);

	group_net_message(g, next, false, &m);
}

void group_election_tick(struct group *g)
{
	if (g->now_ms >= group_election_due_ms(g))
		stand(g);
	if (libraft_state(g) == RAFT_FOLLOWER && !g->feed.has_feeder &&
	    feed_is_direct(&g->feed, g->now_ms) &&
	    (g->now_ms >= g->election.keepalive_ms ||
	     count_streams(g) > g->election.n_streams))
		keep_streams(g);
}

void group_set_lease(struct group *g, uint32_t lease_ms)
{
	g->lease_ms = lease_ms;
}
