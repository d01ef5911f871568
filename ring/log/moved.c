/* SPDX-License-Identifier: MIT */
/* A log that is found in another place than it was left in. Either it was
 * moved, or it is a copy, and then the server has forgotten what the original
 * has written and promised since. It must not count under the same raft id
 * (holes 21).
 *
 *   moved, the only voter       no other server can know more: it goes on
 *   moved, a leader is heard    for 2 s, so that leader has a majority without
 *                               us: the log is given up. The caller makes
 *                               another one, with a new raft id, which is
 *                               filled again
 *   moved, no leader            it is mute, except for pre-votes, which bind
 *                               nobody; until all voters are there, and all
 *                               would vote for the same candidate:
 *     it is this server         its log is the longest of all: it goes on
 *     it is another one         which asks for our vote, and says so: it gets
 *                               the vote, and we go on, behind it
 *
 * A cluster needs the last case if a majority of it was moved, or one of two.
 * It is safe. A committed entry is in the log of some server that was not
 * copied, or that was copied with it, and a candidate without that entry gets
 * no vote from there. If there is a leader, it says no. If a majority was set
 * back to a backup, nobody can tell. If a voter is missing, this server waits
 * for it, or for a user's decision (fs/daemon/state/state.h).
 *
 * A log that begins with a seed (seed.h) counts as moved when a leader turns out
 * to have an older seed. Each server of a converted cluster has made its own,
 * of entries that may never have been committed, and no leader can take back a
 * part of a snapshot. */
#include "ring/log/group_impl.h"

#include "ring/log/seed.h"

#define HEARD_MS   1000 /* after a longer break, a leader is heard anew */
#define REFUTED_MS 2000
#define GRANT_MS   2000 /* how long a yes counts */

static bool votes(const struct group *g, uint64_t server)
{
	const struct raft_server *s = group_net_server(g, server);

	return s != NULL && s->role == RAFT_VOTER;
}

static bool has_granted(const struct group *g, uint64_t server)
{
	const struct peer *p = group_net_peer(g, server);

	return p != NULL && p->granted_index != 0 &&
	       p->granted_index == libraft_last_index(g) &&
	       g->now_ms - p->granted_ms <= GRANT_MS;
}

bool group_moved_has_all(const struct group *g)
{
	const struct raft_configuration *c = libraft_servers(g);

	for (unsigned i = 0; i < c->n; i++)
		if (c->servers[i].role == RAFT_VOTER &&
		    c->servers[i].id != group_server_id(g) &&
		    !has_granted(g, c->servers[i].id))
			return false;
	return votes(g, group_server_id(g));
}

static void go_on(struct group *g, const char *why)
{
	g->is_moved = false;
	group_say(g, 5,
		  "this node uses its state although it was moved or copied, "
		  "because %s",
		  why);
}

void group_moved_open(struct group *g)
{
	const struct raft_configuration *c = libraft_servers(g);
	unsigned n = 0;

	g->is_moved = g->config.is_moved && c->n > 0;
	g->moved_heard_ms = NEVER;
	for (unsigned i = 0; i < c->n; i++)
		n += c->servers[i].role == RAFT_VOTER;
	if (g->is_moved && n == 1 && votes(g, group_server_id(g)))
		go_on(g, "no other node votes");
}

bool group_moved_sends(const struct group *g, const struct raft_message *m)
{
	if (!g->is_moved)
		return true;
	if (m->type == RAFT_REQUEST_VOTE)
		return m->request_vote.pre_vote;
	return m->type == RAFT_REQUEST_VOTE_RESULT &&
	       m->request_vote_result.pre_vote;
}

/* Note for how long the same leader has been heard without a break, in one
 * term. */
static void hear_leader(struct group *g, const struct peer *p, uint64_t term)
{
	if (term < raft_current_term(&g->raft))
		return;
	if (g->moved_heard_ms == NEVER || term != g->moved_term ||
	    p->server != g->moved_leader ||
	    g->now_ms - g->moved_heard_ms > HEARD_MS)
		g->moved_since_ms = g->now_ms;
	g->moved_heard_ms = g->now_ms;
	g->moved_term = term;
	g->moved_leader = p->server;
}

bool group_moved_is_refuted(const struct group *g)
{
	return g->is_moved && g->moved_heard_ms != NEVER &&
	       g->moved_heard_ms - g->moved_since_ms >= REFUTED_MS;
}

static bool takes_vote(struct group *g, const struct peer *p,
		       const struct wire_message *m)
{
	if (m->raft.request_vote.pre_vote)
		return true;
	if (m->by_all && votes(g, p->server))
		go_on(g, "all voters are there, and another one has the "
			 "longest log");
	return !g->is_moved;
}

static bool takes_result(struct group *g)
{
	if (group_moved_has_all(g))
		go_on(g, "all voters are there, and this one has the longest "
			 "log");
	return !g->is_moved;
}

/* Note which servers would vote for us. Every server does this, whether it was
 * moved or not. */
static void note_grant(struct group *g, struct peer *p,
		       const struct wire_message *m)
{
	const struct raft_request_vote_result *r = &m->raft.request_vote_result;

	if (m->kind == RAFT_APPEND_ENTRIES || m->kind == RAFT_INSTALL_SNAPSHOT)
		for (size_t i = 0; i < g->n_peers; i++)
			g->peers[i]->granted_index = 0;
	if (m->kind != RAFT_REQUEST_VOTE_RESULT || !r->pre_vote)
		return;
	p->granted_ms = g->now_ms;
	p->granted_index = r->vote_granted ? raft_last_index(&g->raft) : 0;
}

/* Does m come from a leader whose log begins before our seed? One that has our
 * seed or a newer one has nothing before it to speak of. */
static bool contradicts_seed(const struct group *g,
			     const struct wire_message *m)
{
	const struct raft_append_entries *a = &m->raft.append_entries;
	const struct raft_install_snapshot *s = &m->raft.install_snapshot;
	uint64_t seed = libraft_snapshot(g).index, index, term;

	if (libraft_snapshot(g).term != SEED_TERM || seed <= 1)
		return false;
	if (m->kind == RAFT_APPEND_ENTRIES &&
	    a->term >= raft_current_term(&g->raft)) {
		index = a->prev_log_index;
		term = a->prev_log_term;
	} else if (m->kind == RAFT_INSTALL_SNAPSHOT &&
		   s->term >= raft_current_term(&g->raft)) {
		index = s->last_index;
		term = s->last_term;
	} else {
		return false;
	}
	/* A feeder's heartbeat may name no entry at all. */
	return (index > 0 && index < seed) ||
	       (index == seed && term != SEED_TERM);
}

bool group_moved_takes(struct group *g, struct peer *p,
		       const struct wire_message *m)
{
	note_grant(g, p, m);
	if (contradicts_seed(g, m))
		g->is_moved = true;
	if (!g->is_moved)
		return true;
	switch (m->kind) {
	case RAFT_APPEND_ENTRIES:
		hear_leader(g, p, m->raft.append_entries.term);
		return false;
	case RAFT_INSTALL_SNAPSHOT:
		hear_leader(g, p, m->raft.install_snapshot.term);
		return false;
	case RAFT_REQUEST_VOTE:
		return takes_vote(g, p, m);
	case RAFT_REQUEST_VOTE_RESULT:
		return m->raft.request_vote_result.pre_vote && takes_result(g);
	default:
		return false;
	}
}
