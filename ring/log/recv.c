/* SPDX-License-Identifier: MIT */
/* Handles what other servers send. A message is dropped if it is for a former
 * server of this node, or from a node that the configuration knows under another
 * id. The library gets the others through libraft.c. */
#include "ring/log/group_impl.h"

#include <stdlib.h>
#include <string.h>

/* Is the message for this server, and from the node that it names? */
static bool is_addressed(const struct group *g, const struct wire_message *m,
			 const struct gossip_id *from)
{
	const struct raft_server *s = group_net_server(g, m->from);
	struct gossip_id node;

	return m->to == group_server_id(g) && m->from != group_server_id(g) &&
	       (s == NULL || (group_net_node(g, s->id, s->address, &node) &&
			      gossip_id_equal(&node, from)));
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
	} else {
		group_net_on_rejection(g, p, a);
		if (a->rejected == p->copied) /* it has lost that copy */
			p->copied = 0;
	}
	libraft_deliver_result(g, p, m);
	group_change_urge(g, p);
}

static void recv_vote(struct group *g, struct peer *p, struct raft_message *m)
{
	struct wire_message told;

	if (libraft_tell_term(g, p, &m->request_vote, &told))
		group_net_post(g, &p->node, false, &told);
	if (!group_election_takes(g, p, m))
		return;
	if (group_in_contact(g))
		libraft_deliver(g, p, m);
	else
		libraft_deliver_vote(g, p, m);
}

static void hear_leader(struct group *g)
{
	g->leader_heard_ms = g->now_ms;
	if (g->tick_at_ms <= g->now_ms + TICK_LED_MS / 2)
		g->tick_at_ms = g->now_ms; /* in this run, not in the next */
}

/* Return whether the current leader sent m in an earlier term. It would take a refusal for
 * that of its new entries, and send those again. */
static bool is_leaders_old_append(const struct group *g,
				  const struct wire_message *m)
{
	const char *address;
	raft_id leader;

	libraft_leader(g, &leader, &address);
	return m->from == leader && group_in_contact(g) &&
	       m->raft.append_entries.term < raft_current_term(&g->raft);
}

static void dispatch(struct group *g, struct peer *p, struct wire_message *m)
{
	switch (m->kind) {
	case RAFT_APPEND_ENTRIES:
		if (is_leaders_old_append(g, m)) {
			group_wire_finish(m);
			break;
		}
		if (m->raft.append_entries.term >= raft_current_term(&g->raft))
			hear_leader(g);
		group_readers_sign(g, p, &m->sign);
		group_hear_commit(g, &m->raft.append_entries);
		group_backlog_recv(g, p, m);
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
		recv_vote(g, p, &m->raft);
		break;
	case RAFT_REQUEST_VOTE_RESULT:
		if (libraft_takes_vote_result(g, &m->raft) &&
		    group_election_takes(g, p, &m->raft))
			libraft_deliver(g, p, &m->raft);
		break;
	default:
		libraft_deliver(g, p, &m->raft);
	}
}

/* The timeline must arrive before any answer to m does (moved.c). */
static void send_timeline(struct group *g, const struct gossip_id *from,
			  const struct wire_message *m)
{
	struct wire_timeline timeline;

	if (!group_moved_answer(g, from, m, &timeline))
		return;
	g->is_urgent = true; /* An urgent answer would overtake it. */
	group_net_timeline(g, from, m->from, timeline);
	g->is_urgent = false;
}

void group_probe(struct group *g, const struct gossip_id *node)
{
	if (g->config.has_witness)
		group_net_timeline(g, node, 0, (struct wire_timeline){0});
}

void group_recv(struct group *g, uint64_t now_ms, const struct gossip_id *from,
		const void *bytes, size_t len)
{
	struct wire_message m;

	group_set_time(g, now_ms);
	if (g->failed || g->stalled || group_wire_decode(&m, bytes, len) != 0)
		return;
	send_timeline(g, from, &m);
	if (group_moved_recv(g, from, &m) ||
	    group_readers_recv(g, from, &m, len)) {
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
