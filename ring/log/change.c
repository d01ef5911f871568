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

static int change(struct group *g, enum group_change_kind kind, uint64_t server,
		  const struct gossip_id *node)
{
	char address[33];

	if (kind == GROUP_ADD) {
		gossip_id_text(node, address);
		return raft_add(&g->raft, &g->change, server, address, NULL);
	}
	if (group_net_server(g, server) == NULL)
		return RAFT_NOTFOUND;
	switch (kind) {
	case GROUP_TO_STANDBY:
		return libraft_assign(g, server, RAFT_STANDBY);
	case GROUP_TO_VOTER:
		return libraft_assign(g, server, RAFT_VOTER);
	case GROUP_TO_SPARE:
		return libraft_assign(g, server, RAFT_SPARE);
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
	if (libraft_is_changing(g) || raft_transferee(&g->raft) != 0)
		return -EBUSY;
	if (server == 0 || (server == group_server_id(g) && kind != GROUP_ADD))
		return -EINVAL; /* a leader must not demote itself: libraft 13 */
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
	if (libraft_is_transferring(g))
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
	struct raft_message m = group_timeout_now(g);
	const struct raft_server *self =
		group_net_server(g, group_server_id(g));
	char address[33];
	raft_id leader = 0;

	group_set_time(g, now_ms);
	if (g->failed || g->stalled || libraft_state(g) != RAFT_FOLLOWER ||
	    self == NULL || self->role != RAFT_VOTER || !libraft_can_stand(g))
		return -EAGAIN;
	libraft_leader(g, &leader, &m.server_address);
	if (leader == 0 || m.server_address == NULL)
		return -EAGAIN;
	snprintf(address, sizeof(address), "%s", m.server_address);
	m.server_address = address;
	m.server_id = leader;
	g->recv_cb(&g->io, &m);
	group_after(g);
	return libraft_state(g) == RAFT_FOLLOWER ? -EAGAIN : 0;
}

/* Deliver a heartbeat that the leader could have sent: all that it says was
 * true for the process before, and stays true in the same term. */
void group_recall(struct group *g, uint64_t now_ms,
		  const struct group_heard *heard)
{
	uint64_t last = heard->committed < libraft_last_stored(g)
				? heard->committed
				: libraft_last_stored(g);
	struct raft_message m = {
		.type = RAFT_APPEND_ENTRIES,
		.append_entries = {.version = 1,
				   .term = heard->term,
				   .prev_log_index = last,
				   .prev_log_term = libraft_term_at(g, last),
				   .leader_commit = heard->committed}};

	group_set_time(g, now_ms);
	if (g->failed || libraft_state(g) != RAFT_FOLLOWER ||
	    raft_current_term(&g->raft) != heard->term ||
	    m.append_entries.prev_log_term == 0 ||
	    group_net_server(g, heard->server) == NULL)
		return;
	struct peer *p = group_net_add(g, heard->server, &heard->node);

	if (p == NULL)
		return;
	g->leader_heard_ms = g->now_ms;
	libraft_deliver(g, p, &m);
	group_after(g);
}
