/* SPDX-License-Identifier: MIT */
/* Handles what other servers send, and keeps from the library what it would
 * handle wrongly:
 *
 * - A message is dropped if it is for a former server of this node, or from a
 *   node that the configuration knows under another id.
 * - While a snapshot is sent to a server, its rejections are made to look
 *   stale: otherwise each of them would begin the snapshot anew (B3).
 * - The library never gets these messages: entries in conflict with committed
 *   ones (it frees them twice); entries that replace others which are still
 *   being written (it loses track of them); a configuration that is not the
 *   first entry of its message (it records a wrong index); a message that is
 *   older than one before (its commit index would fall); entries from before
 *   the beginning of its log (it takes them for new).
 * - The library gets an answer to its request for a vote only while it is a
 *   candidate. A follower may take its term for granted, and so depose the
 *   leader that has been elected meanwhile: the library reads a field then that
 *   only candidates have.
 * - The library refuses a pre-vote of an older term with that older term, so
 *   the candidate never learns ours. If that candidate has the longer log, no
 *   server would ever be elected. So we tell it our term. */
#include "ring/log/group_impl.h"

#include <string.h>

/* Is the message for this server, and from the node that it names? */
static bool is_addressed(const struct group *g, const struct wire_message *m,
			 const struct gossip_id *from)
{
	const struct raft_server *s = group_net_server(g, m->from);
	struct gossip_id node;

	return m->to == g->raft.id && m->from != g->raft.id &&
	       (s == NULL || (group_net_node(g, s->id, s->address, &node) &&
			      gossip_id_equal(&node, from)));
}

/* Add a rejection that the library understands. It waits until the peer has the
 * snapshot that was sent last, but probes the peer at its own latest snapshot,
 * and a rejection of that means nothing to it. So reject the one that it waits
 * for. If it does not wait, that means nothing to it either. */
static void reject_asked(struct group *g, struct peer *p,
			 const struct raft_message *m)
{
	const struct raft_append_entries_result *a = &m->append_entries_result;
	struct raft_message asked = *m;

	if (p->asked == 0 || a->rejected == p->asked ||
	    a->rejected != g->raft.trail.snapshot.index)
		return;
	asked.append_entries_result.rejected = p->asked;
	if (a->last_log_index >= p->asked)
		asked.append_entries_result.last_log_index = p->asked - 1;
	group_net_deliver(g, p, &asked);
}

static void recv_result(struct group *g, struct peer *p, struct raft_message *m)
{
	struct raft_append_entries_result *a = &m->append_entries_result;

	p->is_low = a->capacity == 0;
	if (a->term != raft_current_term(&g->raft)) {
		;
	} else if (a->rejected == 0) {
		group_net_land(g, p, a->last_log_index);
		group_later_answered(g, p, a->last_log_index);
		if (a->last_log_index >= p->asked)
			p->asked = 0;
	} else if (p->copy != NULL) {
		group_net_land_all(p);
		a->rejected = 1; /* B3 */
		a->last_log_index = 0;
	} else {
		group_net_land_all(p);
		reject_asked(g, p, m);
	}
	group_net_deliver(g, p, m);
	group_change_urge(g, p);
}

/* Tell a candidate our term, by a request for a vote in our term, for an empty
 * log. No server that has entries can grant it, and one that grants it gives
 * away no more than that vote (Ongaro, Ousterhout, 5.1: terms are exchanged
 * whenever servers communicate). */
static void tell_term(struct group *g, const struct peer *p,
		      const struct raft_request_vote *asked)
{
	struct wire_message m = {
		.from = g->raft.id,
		.to = p->server,
		.kind = RAFT_REQUEST_VOTE,
		.raft.request_vote = {.version = asked->version,
				      .term = raft_current_term(&g->raft),
				      .candidate_id = g->raft.id}};

	if (asked->pre_vote && asked->term < m.raft.request_vote.term &&
	    g->n_votes_done == g->n_votes)
		group_net_post(g, &p->node, false, &m);
}

static struct raft_server *self_of(struct group *g)
{
	struct raft_configuration *c = &g->raft.configuration;

	for (unsigned i = 0; i < c->n; i++)
		if (c->servers[i].id == g->raft.id)
			return &c->servers[i];
	return NULL;
}

/* Give a request for a vote to the library. That lets a standby vote for
 * nobody, and never forget its leader. But a server that was just made the
 * second voter may not have learned that when the leader is cut off or
 * restarts: without its vote there would never be a leader again. So it votes,
 * because the candidate knows whose votes count (Ongaro, 4.2.1). */
static void deliver_vote(struct group *g, struct peer *p,
			 struct raft_message *m)
{
	struct raft_server *self = self_of(g);

	if (self == NULL || self->role == RAFT_VOTER || group_in_contact(g)) {
		group_net_deliver(g, p, m);
		return;
	}
	int role = self->role;

	m->request_vote.disrupt_leader = true;
	self->role = RAFT_VOTER;
	group_net_deliver(g, p, m);
	self = self_of(g);
	if (self != NULL)
		self->role = role;
}

static void hear_leader(struct group *g)
{
	g->leader_heard_ms = g->now_ms;
	if (g->tick_at_ms <= g->now_ms + TICK_LED_MS / 2)
		g->tick_at_ms = g->now_ms; /* in this run, not in the next */
}

static void dispatch(struct group *g, struct peer *p, struct wire_message *m)
{
	switch (m->kind) {
	case RAFT_APPEND_ENTRIES:
		if (m->raft.append_entries.term >= raft_current_term(&g->raft))
			hear_leader(g);
		group_readers_sign(g, p, &m->sign);
		group_net_entries(g, p, m);
		break;
	case RAFT_APPEND_ENTRIES_RESULT:
		recv_result(g, p, &m->raft);
		break;
	case RAFT_INSTALL_SNAPSHOT:
		group_install_begin(g, p, m);
		break;
	case WIRE_CHUNK:
		group_install_chunk(g, p, &m->chunk);
		break;
	case WIRE_ACK:
		group_copy_ack(g, p, &m->ack);
		break;
	case RAFT_REQUEST_VOTE:
		if (!g->is_moved)
			tell_term(g, p, &m->raft.request_vote);
		if (group_election_takes(g, p, &m->raft))
			deliver_vote(g, p, &m->raft);
		break;
	case RAFT_REQUEST_VOTE_RESULT:
		if (raft_state(&g->raft) == RAFT_CANDIDATE &&
		    group_election_takes(g, p, &m->raft))
			group_net_deliver(g, p, &m->raft);
		break;
	default:
		group_net_deliver(g, p, &m->raft);
	}
}

void group_recv(struct group *g, uint64_t now_ms, const struct gossip_id *from,
		const void *bytes, size_t len)
{
	struct wire_message m;

	group_set_time(g, now_ms);
	if (g->failed || g->stalled || group_wire_decode(&m, bytes, len) != 0)
		return;
	if (group_readers_recv(g, from, &m, len)) {
		group_after(g);
		return;
	}
	struct peer *p = is_addressed(g, &m, from)
				 ? group_net_add(g, m.from, from)
				 : NULL;

	if (p == NULL || memcmp(&p->node, from, sizeof(p->node)) != 0) {
		group_wire_finish(&m);
		return;
	}
	p->heard_ms = g->now_ms;
	if (group_moved_takes(g, p, &m))
		dispatch(g, p, &m);
	else
		group_wire_finish(&m);
	group_after(g);
}
