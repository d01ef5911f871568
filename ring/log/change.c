/* SPDX-License-Identifier: MIT */
/* Changing who is in the group, and who leads it.
 *
 * The library gets these requests without a callback, because it runs callbacks
 * only when it is closed. Its state shows when a change is done. */
#include "ring/log/group_impl.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

static int err_of(int rc)
{
	switch (rc) {
	case 0:
		return 0;
	case RAFT_NOTLEADER:
		return -EAGAIN;
	case RAFT_CANTCHANGE:
		return -EBUSY;
	case RAFT_DUPLICATEID:
	case RAFT_DUPLICATEADDRESS:
		return -EEXIST;
	case RAFT_NOTFOUND:
	case RAFT_BADID:
		return -ENOENT;
	default:
		return -EINVAL;
	}
}

static int change_role(struct group *g, const struct raft_server *s, int role)
{
	int rc = raft_assign(&g->raft, &g->change, s->id, role, NULL);

	if (rc != 0 && g->raft.legacy.change == &g->change)
		g->raft.legacy.change = NULL; /* the library leaves it set */
	return rc;
}

static int change(struct group *g, enum group_change_kind kind, uint64_t server,
		  const struct gossip_id *node)
{
	const struct raft_server *s = group_net_server(g, server);
	char address[33];

	if (kind == GROUP_ADD) {
		gossip_id_text(node, address);
		return raft_add(&g->raft, &g->change, server, address, NULL);
	}
	if (s == NULL)
		return RAFT_NOTFOUND;
	switch (kind) {
	case GROUP_TO_STANDBY:
		return change_role(g, s, RAFT_STANDBY);
	case GROUP_TO_VOTER:
		return change_role(g, s, RAFT_VOTER);
	case GROUP_TO_SPARE:
		return change_role(g, s, RAFT_SPARE);
	default:
		return raft_remove(&g->raft, &g->change, server, NULL);
	}
}

int group_change(struct group *g, uint64_t now_ms, enum group_change_kind kind,
		 uint64_t server, const struct gossip_id *node)
{
	group_set_time(g, now_ms);
	if (!group_leads(g) || !g->confirmed)
		return -EAGAIN;
	if (group_is_changing(g) || raft_transferee(&g->raft) != 0)
		return -EBUSY;
	if (server == 0 || (server == g->raft.id && kind != GROUP_ADD))
		return -EINVAL; /* a leader must not demote itself: B13 */
	memset(&g->change, 0, sizeof(g->change));
	int rc = change(g, kind, server, node);

	group_after(g);
	return err_of(rc);
}

int group_transfer(struct group *g, uint64_t now_ms, uint64_t server)
{
	group_set_time(g, now_ms);
	if (!group_leads(g))
		return -EAGAIN;
	if (g->raft.transfer != NULL || raft_transferee(&g->raft) != 0)
		return -EBUSY;
	if (server == 0) {
		const struct peer *next = group_next_leader(g);

		if (!group_net_hears(g, next))
			return -ENOENT;
		server = next->server;
	}
	memset(&g->transfer, 0, sizeof(g->transfer));
	int rc = raft_transfer(&g->raft, &g->transfer, server, NULL);

	group_after(g);
	return err_of(rc);
}

/* The library tells the next leader to stand as soon as that one acknowledges
 * anything, and only once. A follower that lacks entries, or is still writing
 * them, does not stand: so tell it again when it has them all. */
void group_change_urge(struct group *g, const struct peer *p)
{
	if (raft_state(&g->raft) != RAFT_LEADER ||
	    raft_transferee(&g->raft) != p->server ||
	    group_net_match(g, p) < raft_last_index(&g->raft))
		return;
	struct raft_message m = group_timeout_now(g);

	group_net_message(g, p, false, &m);
}

/* The library stands for election when the leader that it follows tells it to,
 * so it is given that message. It still follows a leader whose term another
 * candidate has ended. */
int group_campaign(struct group *g, uint64_t now_ms)
{
	struct raft *r = &g->raft;
	struct raft_message m = group_timeout_now(g);
	const struct raft_server *self = group_net_server(g, r->id);
	char address[33];
	raft_id leader = 0;

	group_set_time(g, now_ms);
	if (g->failed || g->stalled || r->state != RAFT_FOLLOWER ||
	    self == NULL || self->role != RAFT_VOTER ||
	    r->last_stored < raft_last_index(r) || r->snapshot.installing)
		return -EAGAIN;
	raft_leader(r, &leader, &m.server_address);
	if (leader == 0 || m.server_address == NULL)
		return -EAGAIN;
	snprintf(address, sizeof(address), "%s", m.server_address);
	m.server_address = address;
	m.server_id = leader;
	g->recv_cb(&g->io, &m);
	group_after(g);
	return r->state == RAFT_FOLLOWER ? -EAGAIN : 0;
}

/* Deliver a heartbeat that the leader could have sent: all that it says was
 * true for the process before, and stays true in the same term. */
void group_recall(struct group *g, uint64_t now_ms,
		  const struct group_heard *heard)
{
	struct raft *r = &g->raft;
	uint64_t last = heard->committed < r->last_stored ? heard->committed
							  : r->last_stored;
	struct raft_message m = {
		.type = RAFT_APPEND_ENTRIES,
		.append_entries = {.version = 1,
				   .term = heard->term,
				   .prev_log_index = last,
				   .prev_log_term = group_net_term(r, last),
				   .leader_commit = heard->committed}};

	group_set_time(g, now_ms);
	if (g->failed || r->state != RAFT_FOLLOWER ||
	    raft_current_term(r) != heard->term ||
	    m.append_entries.prev_log_term == 0 ||
	    group_net_server(g, heard->server) == NULL)
		return;
	struct peer *p = group_net_add(g, heard->server, &heard->node);

	if (p == NULL)
		return;
	g->leader_heard_ms = g->now_ms;
	group_net_deliver(g, p, &m);
	group_after(g);
}
