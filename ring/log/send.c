/* SPDX-License-Identifier: MIT */
/* Sends what the library wants to send, with some changes:
 *
 * - Entries are sent in frames. A large frame goes on the bulk lane, and so
 *   does everything that must stay in order behind it, until the peer has
 *   answered and the lane has been quiet. Meanwhile we send heartbeats of our
 *   own on the small lane, at an index that the peer is known to have, so that
 *   it does not stand for election.
 * - A silent peer is sent only heartbeats, and what it has not answered is
 *   bounded (rule 20). So a stopped peer costs a few MiB.
 * - Small entries that a commit does not need go to a peer with the next notice:
 *   see below.
 * - If the commit index has risen, and no message has told a peer so within 2
 *   ms, a heartbeat does: so followers apply soon (libraft 14). If an entry is large,
 *   they are told before it is applied here.
 *
 * It is always safe to drop a message, to send fewer entries, or to send a
 * heartbeat at any known index: the leader sends again. */
#include "ring/log/group_impl.h"

#include <stdlib.h>
#include <string.h>

#include "gossip/base/util.h"

/* ---- Deferred entries ----
 *
 * Small entries that a peer need not have at once.
 *
 * A commit needs a majority, not everybody. So a small entry goes at once only
 * to as many voters as that takes: to those that have acknowledged most, and
 * among these to the fastest. The other peers get it a moment later, with what
 * has come since, and with the commit index. So there are fewer messages and
 * fewer writes. A voter that stops answering costs one such moment: then another
 * one is ahead of it.
 *
 * A node that has asked for an entry gets it at once in any case. */

#define SMALL_BYTES 1024
#define ASKED_MS    20 /* by then the entry that a node asked for is proposed */
#define SLOWER_MS   1  /* this is not worth another message */

static bool is_expecting(const struct group *g, const struct peer *p)
{
	return p->expects_ms != 0 && g->now_ms - p->expects_ms < ASKED_MS;
}

static void group_later_sent(const struct group *g, struct peer *p,
			     uint64_t last)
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

/* Leave these entries for later, if a commit does not need p. */
static bool group_later_put(const struct group *g, struct peer *p,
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

/* Make a message of what was left for later. False: there is nothing. The caller
 * frees the array of entries. */
static bool group_later_take(struct group *g, struct peer *p,
			     struct raft_message *out)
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

#define FRAME_BYTES  (64u << 10) /* of entries, unless one is larger */
#define FLYING_MAX   (4u << 20)	 /* bytes not answered, per peer */
#define BULK_BYTES   (16u << 10) /* a larger message goes on the bulk lane */
#define BULK_IDLE_MS 1000
#define EARLY_BYTES  (1u << 10)	       /* a larger entry takes long to apply */
#define PROBE_MS     (SILENT_MS + 100) /* without an answer to large entries */
#define FORGET_MS    10000 /* then a peer in no configuration is dropped */
#define NOTICE_MS    2

/* ---- In flight ---- */

void group_net_land_all(struct peer *p)
{
	p->sent = 0;
	p->n_flights = 0;
	p->flying = 0;
	p->resent_ms = 0;
}

/* After a gap, p rejects each message that was already on its way. Only the first rejection
 * may send the entries again. */
static bool is_late_rejection(const struct group *g, const struct peer *p,
			      const struct raft_append_entries_result *a)
{
	return p->resent_ms != 0 && a->last_log_index == p->resent_after &&
	       a->rejected > p->resent_after &&
	       (g->now_ms - p->resent_ms < PROBE_MS ||
		group_net_has_backlog(g, &p->node));
}

void group_net_on_rejection(struct group *g, struct peer *p,
			    const struct raft_append_entries_result *a)
{
	if (is_late_rejection(g, p, a))
		return;
	group_net_land_all(p);
	p->resent_after = a->last_log_index;
	p->resent_ms = g->now_ms;
}

void group_net_land(struct group *g, struct peer *p, uint64_t index)
{
	unsigned n = 0;

	while (n < p->n_flights && p->flight[n].last <= index)
		p->flying -= p->flight[n++].bytes;
	if (n == 0)
		return;
	p->n_flights -= n;
	memmove(p->flight, p->flight + n, p->n_flights * sizeof(*p->flight));
	p->flying_ms = g->now_ms;
}

static uint64_t last_flying(const struct peer *p)
{
	return p->n_flights > 0 ? p->flight[p->n_flights - 1].last : 0;
}

static void take_off(struct group *g, struct peer *p, uint64_t last,
		     size_t bytes)
{
	if (p->n_flights == 0)
		p->flying_ms = g->now_ms;
	if (p->n_flights == FLIGHTS_MAX)
		p->n_flights--, bytes += p->flight[FLIGHTS_MAX - 1].bytes,
			p->flying -= p->flight[FLIGHTS_MAX - 1].bytes;
	p->flight[p->n_flights++] =
		(struct flight){.last = last, .bytes = bytes};
	p->flying += bytes;
}

/* ---- Sending ---- */

static bool uses_bulk(const struct group *g, const struct peer *p)
{
	return p->flying > 0 ||
	       (p->bulk_ms != NEVER && g->now_ms - p->bulk_ms < BULK_IDLE_MS);
}

/* Would p's answer to a heartbeat say nothing new? It acknowledges its entries
 * anyway, and was heard since the last tick: the library needs one answer in
 * each. While large entries are on their way, all answers are signs of life. */
static bool is_known(const struct group *g, const struct peer *p)
{
	return !uses_bulk(g, p) && p->heard_ms != NEVER &&
	       p->heard_ms + TICK_MS > g->tick_at_ms;
}

/* Send a heartbeat at an index that the peer is known to have; or, on the bulk
 * lane, that it will have received before this. */
static void send_heartbeat(struct group *g, struct peer *p, uint64_t index,
			   bool bulk)
{
	uint64_t term = index > 0 ? libraft_term_at(g, index) : 0;

	if (libraft_state(g) != RAFT_LEADER || term == 0)
		return;
	struct raft_message m = {.type = RAFT_APPEND_ENTRIES};

	m.append_entries.version = 1;
	m.append_entries.term = raft_current_term(&g->raft);
	m.append_entries.prev_log_index = index;
	m.append_entries.prev_log_term = term;
	m.append_entries.leader_commit = raft_commit_index(&g->raft);
	if (!bulk)
		p->keepalive_ms = g->now_ms;
	p->told_commit = least(index, raft_commit_index(&g->raft));
	if (!bulk && is_known(g, p))
		group_net_notice(g, p, &m);
	else
		group_net_message(g, p, bulk, &m);
}

/* Count the entries from i on that fit into one frame. */
static unsigned frame_of(const struct raft_append_entries *a, unsigned i,
			 size_t *bytes)
{
	unsigned n = 0;

	for (*bytes = 0; i + n < a->n_entries; n++) {
		size_t more = group_wire_entry_bytes(&a->entries[i + n]);

		if (n > 0 && *bytes + more > FRAME_BYTES)
			break;
		*bytes += more;
	}
	return n;
}

static void send_frame(struct group *g, struct peer *p,
		       const struct raft_message *m, size_t bytes)
{
	const struct raft_append_entries *a = &m->append_entries;
	bool bulk = bytes > BULK_BYTES || uses_bulk(g, p);

	if (bulk) {
		p->bulk_ms = g->now_ms;
		take_off(g, p, a->prev_log_index + a->n_entries, bytes);
	}
	p->sent = bulk ? 0 : a->prev_log_index + a->n_entries;
	group_net_message(g, p, bulk, m);
}

/* Send a's entries, as many as may be in flight. */
static void send_frames(struct group *g, struct peer *p,
			const struct raft_append_entries *a)
{
	struct raft_message m = {.type = RAFT_APPEND_ENTRIES,
				 .append_entries = *a};
	struct raft_append_entries *f = &m.append_entries;
	size_t bytes;

	for (unsigned i = 0; i < a->n_entries; i += f->n_entries) {
		unsigned n = frame_of(a, i, &bytes);

		if (p->flying > 0 && p->flying + bytes > FLYING_MAX) {
			libraft_resume_after(g, p, last_flying(p));
			return;
		}
		if (i > 0)
			f->prev_log_term = a->entries[i - 1].term;
		f->prev_log_index = a->prev_log_index + i;
		f->entries = a->entries + i;
		f->n_entries = n;
		send_frame(g, p, &m, bytes);
	}
}

/* Leave out the entries that are in flight already. Whenever the library is
 * unsure, it begins again at what the peer has answered. */
static void skip_flying(const struct peer *p, struct raft_append_entries *a)
{
	uint64_t last = last_flying(p);
	uint64_t skip = last > a->prev_log_index ? last - a->prev_log_index : 0;

	if (skip == 0)
		return;
	if (skip >= a->n_entries) {
		a->n_entries = 0;
		return;
	}
	a->prev_log_index += skip;
	a->prev_log_term = a->entries[skip - 1].term;
	a->entries += skip;
	a->n_entries -= (unsigned)skip;
}

/* The library sends a heartbeat after almost every answer, because it sees its
 * interval of 1 ms as over. A peer that has acknowledged everything does not
 * need it: it hears the next tick, and notice() tells it the commit index. */
static bool is_up_to_date(struct group *g, const struct peer *p)
{
	return group_net_match(g, p) == raft_last_index(&g->raft) &&
	       !group_net_is_silent(g, p);
}

/* Unanswered entries may only be slow, so send a heartbeat behind them instead of a copy.
 * If they were lost, p rejects it, and they are sent again. */
static void probe_flights(struct group *g, struct peer *p)
{
	p->flying_ms = g->now_ms;
	if (libraft_term_at(g, last_flying(p)) != 0)
		send_heartbeat(g, p, last_flying(p), true);
	else
		group_net_land_all(p);
}

/* Return whether a would take the bulk lane before p has acknowledged an index in this term.
 * Without one, no heartbeat could overtake it, so p would start an election. Each new leader
 * would then add its own copies to the backlog. */
static bool needs_match_first(const struct group *g, const struct peer *p,
			      const struct raft_append_entries *a)
{
	size_t bytes;

	if (group_net_match(g, p) > 0 || a->prev_log_index == 0 ||
	    p->copy != NULL)
		return false;
	frame_of(a, 0, &bytes);
	return bytes > BULK_BYTES || uses_bulk(g, p);
}

static void append(struct group *g, struct peer *p,
		   const struct raft_message *m)
{
	struct raft_message heartbeat = *m;

	heartbeat.append_entries.n_entries = 0;
	if (needs_match_first(g, p, &m->append_entries)) {
		group_net_message(g, p, false, &heartbeat);
		return;
	}
	if (p->flying > 0 && g->now_ms - p->flying_ms >= PROBE_MS)
		probe_flights(g, p);
	if (uses_bulk(g, p) && g->now_ms - p->keepalive_ms >= TICK_MS)
		send_heartbeat(g, p, group_net_match(g, p), false);
	if (m->append_entries.prev_log_index + m->append_entries.n_entries >=
	    m->append_entries.leader_commit)
		p->told_commit = m->append_entries.leader_commit;
	struct raft_append_entries a = m->append_entries;

	skip_flying(p, &a);
	libraft_keep_vote(g, p, &a);
	/* Entries are useless to a peer that is being sent the store, and would
	 * delay that. */
	if (a.n_entries > 0 && !group_net_is_silent(g, p) && p->copy == NULL) {
		group_later_sent(g, p, a.prev_log_index + a.n_entries);
		send_frames(g, p, &a);
		return;
	}
	group_net_message(g, p, uses_bulk(g, p), &heartbeat);
}

static void notify_soon(struct group *g)
{
	if (g->notice_at_ms == NEVER)
		g->notice_at_ms = g->now_ms + NOTICE_MS;
}

static void send_later(struct group *g, struct peer *p)
{
	struct raft_message m;

	if (!group_later_take(g, p, &m))
		return;
	append(g, p, &m);
	free(m.append_entries.entries);
}

static void send_entries(struct group *g, struct peer *p,
			 const struct raft_message *m)
{
	const struct raft_append_entries *a = &m->append_entries;

	if (a->n_entries == 0 && !g->is_ticking &&
	    (p->later_first != 0 || is_up_to_date(g, p)))
		return;
	if (group_later_put(g, p, a)) {
		notify_soon(g);
		return;
	}
	send_later(g, p);
	append(g, p, m);
}

/* Has p received a copy that it has not acknowledged as a part of its log, and
 * are the entries behind that copy still here? */
static bool may_be_installing(const struct group *g, const struct peer *p)
{
	return p->copy == NULL && p->copied > group_net_match(g, p) &&
	       libraft_term_at(g, p->copied) != 0;
}

/* The library probes a peer at its latest snapshot, and asks for a copy whenever
 * that is rejected (libraft 7). So a peer that installs a copy more slowly than we
 * take the next snapshot would get one after the other, and never an entry.
 * Probe it at the copy that it has. It gets another one only if it rejects that,
 * too (recv.c). */
static void send_snapshot(struct group *g, struct peer *p,
			  const struct raft_message *m)
{
	p->asked = m->install_snapshot.last_index;
	p->reads = false;
	if (may_be_installing(g, p))
		send_heartbeat(g, p, p->copied, true);
	else
		group_copy_start(g, p);
}

/* A leader that we hear only through others does not wait for our answers. But it
 * must learn that our term is higher, because we reject its entries until the
 * cluster has reached that term. This happens to a voter that began an election
 * unheard, and was then removed: the leader never contacts it again. */
static bool needs_result(const struct group *g,
			 const struct raft_append_entries_result *result)
{
	if (g->feed.is_fed && result->term > g->feed.sign.term)
		return true;
	return feed_is_direct(&g->feed, g->now_ms) &&
	       (!g->is_noticed || result->rejected != 0);
}

/* Send an answer at once, because the leader's callers wait for it. */
static void send_result(struct group *g, const struct peer *p,
			const struct raft_message *m)
{
	struct raft_message result = *m;

	if (!needs_result(g, &result.append_entries_result))
		return;
	libraft_complete_result(g, &result.append_entries_result);
	g->is_urgent = true;
	group_net_message(g, p, false, &result);
	g->is_urgent = false;
}

int group_net_send(struct raft_io *io, struct raft_io_send *req,
		   const struct raft_message *m, raft_io_send_cb cb)
{
	struct group *g = io->impl;
	struct gossip_id node;
	struct peer *p = NULL;

	if (group_net_node(g, m->server_id, m->server_address, &node))
		p = group_net_add(g, m->server_id, &node);
	if (p == NULL || g->failed || g->stalled || g->closing ||
	    !group_moved_sends(g, m))
		;
	else if (m->type == RAFT_APPEND_ENTRIES)
		send_entries(g, p, m);
	else if (m->type == RAFT_INSTALL_SNAPSHOT)
		send_snapshot(g, p, m);
	else if (m->type == RAFT_APPEND_ENTRIES_RESULT)
		send_result(g, p, m);
	else
		group_net_message(g, p, false, m);
	cb(req, 0); /* always, even if nothing was sent (rule 14) */
	return 0;
}

/* ---- The commit index ---- */

/* Send a peer what was left for later, and tell it how much of what it has
 * received is committed, if that is news. What was sent to it arrives before
 * this message does, on the same lane. Returns whether it knows everything
 * then. */
static bool tell(struct group *g, struct peer *p)
{
	send_later(g, p);
	uint64_t commit = raft_commit_index(&g->raft);
	uint64_t match = group_net_match(g, p), flying = last_flying(p);
	uint64_t last = flying > match ? flying : p->sent;
	uint64_t index = least(last > match ? last : match, commit);

	if (index > p->told_commit)
		send_heartbeat(g, p, index, index > match && last == flying);
	return p->told_commit >= commit;
}

void group_hurry(struct group *g, const struct gossip_id *node)
{
	for (size_t i = 0; i < g->n_peers; i++)
		if (gossip_id_equal(&g->peers[i]->node, node))
			g->is_hurried = g->peers[i]->is_waiting = true;
}

static void tell_waiting(struct group *g)
{
	bool leads = raft_state(&g->raft) == RAFT_LEADER;

	g->is_hurried = false;
	for (size_t i = 0; i < g->n_peers; i++) {
		struct peer *p = g->peers[i];

		if (p->is_waiting)
			p->is_waiting =
				leads && !group_net_is_silent(g, p) &&
				group_net_server(g, p->server) != NULL &&
				!tell(g, p);
		g->is_hurried |= p->is_waiting;
	}
}

static void notice(struct group *g)
{
	const struct raft_configuration *c = libraft_servers(g);

	g->notice_at_ms = NEVER;
	for (unsigned i = 0; i < c->n; i++) {
		struct peer *p = group_net_peer(g, c->servers[i].id);

		if (p != NULL && p->server != group_server_id(g) &&
		    !group_net_is_silent(g, p))
			tell(g, p);
	}
}

/* All nodes should apply a large entry at the same time, not one after the
 * other: a caller on another node waits for it, and the next entry waits until
 * they are done. An entry of EARLY_BYTES takes as long as telling two peers. */
void group_net_apply(struct group *g, size_t len)
{
	if (raft_state(&g->raft) != RAFT_LEADER || len <= EARLY_BYTES)
		return;
	g->is_urgent = true;
	notice(g);
	g->is_urgent = false;
}

void group_net_commit(struct group *g)
{
	uint64_t commit = raft_commit_index(&g->raft);

	if (g->is_hurried)
		tell_waiting(g);
	if (raft_state(&g->raft) != RAFT_LEADER || commit == g->noticed)
		return;
	g->noticed = commit;
	if (libraft_servers(g)->n > 1)
		notify_soon(g);
}

void group_net_deposed(struct group *g)
{
	for (size_t i = 0; i < g->n_peers; i++) {
		struct peer *p = g->peers[i];

		group_net_land_all(p);
		p->later_first = p->timed_index = 0;
		p->asked = 0;
		if (p->reads)
			continue;
		group_copy_stop(p);
		p->copied = 0;
	}
}

static void remove_peer(struct group *g, size_t i)
{
	group_copy_stop(g->peers[i]);
	free(g->peers[i]);
	g->peers[i] = g->peers[--g->n_peers];
}

static bool is_forgotten(const struct group *g, const struct peer *p)
{
	return p->copy == NULL && !p->is_forked &&
	       group_net_server(g, p->server) == NULL &&
	       (p->heard_ms == NEVER || g->now_ms - p->heard_ms > FORGET_MS);
}

void group_net_tick(struct group *g)
{
	if (g->now_ms >= g->notice_at_ms)
		notice(g);
	for (size_t i = g->n_peers; i-- > 0;)
		if (is_forgotten(g, g->peers[i]))
			remove_peer(g, i);
}

void group_net_finish(struct group *g)
{
	while (g->n_peers > 0)
		remove_peer(g, g->n_peers - 1);
	free(g->peers);
	group_net_drop_held(g);
}
