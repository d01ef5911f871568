/* SPDX-License-Identifier: MIT */
/* Carries out what feed.c decides: this node reads the log from another node,
 * and other nodes read it from this one. Most of them are no servers.
 *
 * The library gets what a feeder has sent as an AppendEntries of the leader,
 * which could have sent it, since the entries are committed. The library's
 * answers go to the leader only while the leader itself is heard. */
#include "ring/log/group_impl.h"

#include <string.h>

#include "gossip/base/mem.h"

/* Time between two copies for a reader. By then the earlier copy is in place,
 * or what is left of it has arrived and does not harm the next. */
#define COPY_MS 3000
/* By then a server has heard the leader, unless it is cut off from it. */
#define LED_MS 400

/* Get a follower that hears us, in rotation. While there is one, the leader
 * feeds no reader itself. */
static const struct gossip_id *follower(struct group *g)
{
	const struct raft_configuration *c = libraft_servers(g);

	for (unsigned i = 0; i < c->n; i++) {
		const struct raft_server *s =
			&c->servers[g->follower_turn++ % c->n];
		const struct peer *p = group_net_peer(g, s->id);

		if (s->role != RAFT_SPARE && group_net_hears(g, p))
			return &p->node;
	}
	return NULL;
}

static struct feed_log log_of(struct group *g)
{
	bool leads = libraft_state(g) == RAFT_LEADER;

	uint64_t commit = raft_commit_index(&g->raft);

	/* While a store is being put in place, the library is ahead of the
	 * tail, which may have entries that were never committed. Two logs that
	 * agree in the term of an entry agree in all entries before it (Ongaro,
	 * Ousterhout, 5.3). */
	if (tail_term(&g->tail, commit) != libraft_term_at(g, commit))
		commit = g->tail.first - 1;
	return (struct feed_log){
		.tail = &g->tail,
		.commit = commit,
		.last = libraft_last_index(g),
		.last_term = libraft_term_at(g, libraft_last_index(g)),
		.leads = leads,
		.is_idle = g->is_idle,
		.is_stuck = g->is_forked ||
			    (!leads && (group_is_stuck(g) ||
					g->now_ms < g->feeds_from_ms)),
		.other = leads ? follower(g) : NULL,
		.is_receiving = g->arrival != NULL || libraft_is_installing(g)};
}

/* ---- Sending ---- */

static void put_entries(struct group *g, const struct feed_send *s,
			struct wire_message *m)
{
	m->sign = g->feed.sign;
	m->raft.append_entries = (struct raft_append_entries){
		.version = 1,
		.term = g->feed.sign.term,
		.prev_log_index = s->first > 0 ? s->first - 1 : 0,
		.leader_commit = log_of(g).commit,
		.entries = group_tail_entries(g, s->first, s->n),
		.n_entries = (unsigned)s->n};
	m->raft.append_entries.prev_log_term =
		tail_term(&g->tail, m->raft.append_entries.prev_log_index);
	if (m->raft.append_entries.prev_log_term == 0)
		m->raft.append_entries.prev_log_index = 0;
}

static void send_entries(struct group *g, const struct feed_send *s)
{
	struct wire_message m = {
		.from = group_server_id(g), .to = s->server, .kind = WIRE_FEED};

	put_entries(g, s, &m);
	group_net_post(g, &s->to, s->is_bulk, &m);
	free(m.raft.append_entries.entries);
}

/* Does the leader send its own store to that server? */
static bool leader_sends(const struct group *g, const struct feed_send *s)
{
	const struct raft_server *server = group_net_server(g, s->server);

	return server != NULL && server->role != RAFT_SPARE &&
	       g->now_ms - s->since_ms < LED_MS;
}

static void start_copy(struct group *g, const struct feed_send *s)
{
	if (leader_sends(g, s))
		return;
	struct peer *p = group_net_add(g, s->server, &s->to);

	if (p == NULL || p->copy != NULL ||
	    (p->copy_ms != 0 && g->now_ms - p->copy_ms < COPY_MS))
		return;
	p->reads = true;
	p->copy_ms = g->now_ms;
	group_copy_start(g, p);
}

static void carry_out(struct group *g, const struct feed_send *s)
{
	struct wire_message m = {.from = group_server_id(g), .to = s->server};

	switch (s->what) {
	case FEED_ASK:
		m.kind = WIRE_ASK;
		m.ask = s->ask;
		group_net_post(g, &s->to, s->is_bulk, &m);
		break;
	case FEED_REFUSAL:
		m.kind = WIRE_REFUSAL;
		m.other = s->other;
		group_net_post(g, &s->to, s->is_bulk, &m);
		break;
	case FEED_ENTRIES:
		send_entries(g, s);
		break;
	case FEED_COPY:
		start_copy(g, s);
		break;
	}
}

static void empty(struct group *g, const struct feed_out *out)
{
	for (size_t i = 0; i < out->n; i++)
		carry_out(g, &out->sends[i]);
}

/* ---- Receiving ---- */

static bool takes(struct group *g, const struct gossip_id *from,
		  struct raft_append_entries *a, const struct wire_message *m,
		  size_t len, struct feed_out *out)
{
	const struct feed_log log = log_of(g);
	struct feed_entries e = {.sign = m->sign,
				 .commit = a->leader_commit,
				 .prev = a->prev_log_index,
				 .prev_term = a->prev_log_term,
				 .n = a->n_entries,
				 .bytes = len};

	switch (feed_on_entries(&g->feed, g->now_ms, from, &e, &log, out)) {
	case FEED_TAKE:
		return true;
	case FEED_ALIVE: /* becomes a heartbeat at what we have */
		if (a->n_entries > 0) {
			raft_free(a->entries[0].batch);
			raft_free(a->entries);
		}
		a->entries = NULL;
		a->n_entries = 0;
		a->prev_log_index = log.commit;
		a->prev_log_term = libraft_term_at(g, log.commit);
		return true;
	default:
		return false;
	}
}

/* Handle entries from a feeder. Takes the memory of m. The commit index must
 * not exceed the last entry of the message: what our log has behind that may be
 * another leader's, and the library must not take it for committed. */
static void recv_entries(struct group *g, const struct gossip_id *from,
			 struct wire_message *m, size_t len,
			 struct feed_out *out)
{
	struct raft_append_entries *a = &m->raft.append_entries;
	struct peer leader = {.server = m->sign.server, .node = m->sign.leader};
	struct feed_sign was = g->feed.sign;

	if (m->sign.server == group_server_id(g) ||
	    !takes(g, from, a, m, len, out)) {
		group_wire_finish(m);
		return;
	}
	if (m->sign.term >= raft_current_term(&g->raft) &&
	    (g->feed.sign.ms != was.ms || g->feed.sign.term != was.term))
		g->leader_heard_ms = g->now_ms;
	group_hear_commit(g, a);
	if (a->leader_commit > a->prev_log_index + a->n_entries)
		a->leader_commit = a->prev_log_index + a->n_entries;
	m->kind = RAFT_APPEND_ENTRIES;
	m->raft.type = RAFT_APPEND_ENTRIES;
	if (group_moved_takes(g, &leader, m))
		group_backlog_recv(g, &leader, m);
	else
		group_wire_finish(m);
}

bool group_readers_recv(struct group *g, const struct gossip_id *from,
			struct wire_message *m, size_t len)
{
	if (m->kind < WIRE_ASK)
		return false;
	const struct feed_log log = log_of(g);
	struct feed_out out = {0};

	if (m->kind == WIRE_ASK)
		m->ask.has_backlog = group_net_has_backlog(g, from);
	if (m->to != 0 && m->to != group_server_id(g))
		group_wire_finish(m);
	else if (m->kind == WIRE_ASK)
		feed_on_ask(&g->feed, g->now_ms, from, m->from, &m->ask, &log,
			    &out);
	else if (m->kind == WIRE_REFUSAL)
		feed_on_refusal(&g->feed, g->now_ms, from, &m->other, &log,
				&out);
	else
		recv_entries(g, from, m, len, &out);
	empty(g, &out);
	return true;
}

void group_readers_sign(struct group *g, const struct peer *p,
			const struct feed_sign *sign)
{
	struct feed_sign s = *sign;

	s.server = p->server;
	s.leader = p->node;
	feed_on_sign(&g->feed, g->now_ms, &s, true);
}

/* ---- The functions of group.h ---- */

void group_follow(struct group *g, uint64_t now_ms,
		  const struct gossip_id *node)
{
	struct feed_out out = {0};

	group_set_time(g, now_ms);
	const struct feed_log log = log_of(g);

	feed_follow(&g->feed, g->now_ms, node, &log, &out);
	empty(g, &out);
}

bool group_unfollow(struct group *g, const struct gossip_id *node)
{
	return feed_on_death(&g->feed, node);
}

/* This server leads, and so gives the sign itself. */
static void sign(struct group *g)
{
	struct feed_sign s = {.term = raft_current_term(&g->raft),
			      .ms = g->now_ms,
			      .server = group_server_id(g),
			      .leader = g->config.node,
			      .lacks_room = group_lacks_room(g)};

	feed_on_sign(&g->feed, g->now_ms, &s, true);
}

static void feed(struct group *g)
{
	const struct feed_log log = log_of(g);
	struct feed_out out = {0};

	g->feed_at_ms = feed_run(&g->feed, g->now_ms, &log, &out);
	empty(g, &out);
}

void group_feed(struct group *g, uint64_t now_ms, bool is_idle)
{
	group_set_time(g, now_ms);
	g->feed_at_ms = NEVER;
	g->is_idle = is_idle;
	if (raft_state(&g->raft) == RAFT_LEADER)
		sign(g);
	if (g->feed.has_feeder || g->feed.n_readers > 0)
		feed(g);
}

const struct gossip_id *group_reader(const struct group *g, size_t i)
{
	return i < g->feed.n_readers ? &g->feed.readers[i].node : NULL;
}

void group_feed_hurry(struct group *g)
{
	feed_hurry(&g->feed);
}
