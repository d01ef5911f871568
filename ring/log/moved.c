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
 *   moved, no leader            it is mute, except for terms and pre-votes, which
 *                               bind nobody; until all voters are there, and all
 *                               would vote for the same candidate:
 *     it is this server         its log is the longest of all: it goes on
 *     it is another one         which asks for our vote, and says so: we go on,
 *                               and vote as if we already had its log
 *
 * A cluster needs the last case if a majority of it was moved, or one of two.
 * It is safe. A committed entry is in the log of some server that was not
 * copied, or that was copied with it, and a candidate without that entry gets
 * no vote from there. If there is a leader, it says no. If a majority was set
 * back to a backup, nobody can tell. If a voter is missing, this server waits
 * for it, or for a user's decision (fs/daemon/state/state.h). The original may
 * have voted in the candidate's term, but in no later one, or some voter would have
 * refused. So this server votes again from the next term on.
 *
 * A voter whose log conflicts with the candidate's ignores it, and can never follow
 * it (see below). The candidate needs no consent from it, only a majority.
 *
 * A disk may have been reverted to an image whenever its machine has booted. So after
 * a reboot, a voter or standby waits like a moved one, with two differences:
 *
 *   a leader is heard for 2 s   the log is kept. The server votes as if it already had
 *                               all that this leader has committed
 *   a minute has passed         it goes on, and votes by its own log alone. Nothing
 *                               tells a voter that is lost from one that is late, and
 *                               the cluster must return without a person
 *
 * A log that begins with a seed (seed.h) counts as moved when a leader turns out
 * to have an older seed. Each server of a converted cluster has made its own,
 * of entries that may never have been committed, and no leader can take back a
 * part of a snapshot.
 *
 * A disk that was set back to a snapshot is in its old place, and a virtual machine
 * that was reverted with its memory does not even restart. Only others can prove it. So
 * servers send each other their timelines (timeline.h) each second while these grow.
 * They also send them before they answer the first message after a silence, a message
 * of an election, or one that suggests a rollback, and before they ask for a vote:
 *
 *   another one remembers that  the log counts as moved. If it has uncommitted
 *   this log was longer         entries that this process wrote as the leader, it
 *                               is never used again
 *   another one has committed   a reverted voter has elected a leader that lacked
 *   entries in whose place      them. If no entry of that leader is known to be
 *   this log has later terms    committed, this server is overruled: it does not
 *                               campaign, and votes as if it had the other's entries.
 *                               The same holds if only barriers are committed, and
 *                               no leader has been heard for 10 s
 *   the two have forked         it is too late: a majority has committed without
 *                               entries that were acknowledged. Neither takes
 *                               anything from the other. If that one leads, and
 *                               we have no leader, the log is given up; but only
 *                               a user may set it aside
 *
 * Two forks that both have a leader may have no server in common. So a leader also
 * sends its timeline to live nodes that do not follow it. They answer such a probe with
 * their own. node/fork.c decides what follows from a conflict. */
#include "ring/log/group_impl.h"

#include <xxhash.h>

#include "gossip/base/mem.h"
#include "gossip/base/util.h"
#include "ring/disk/witness.h"

#define HEARD_MS       1000 /* after a longer break, a leader is heard anew */
#define REFUTED_MS     2000
#define REBOOT_MS      60000	  /* the longest wait after a reboot */
#define GRANT_TIMEOUTS 4	  /* election timeouts for which a yes counts */
#define FORKED_TERM    UINT64_MAX /* a fork's terms do not compare with ours */
#define ABSENT_MS      3000	  /* followers hear each other more often */
#define SHOW_MS	       1000  /* between two timelines for the same server */
#define RIVAL_MS       10000 /* for which the leader of a fork is reported */
#define DEADLOCK_MS    10000 /* without a leader, while commits conflict */
#define KEEP_MS	       50    /* between two writes of the timeline */

struct keep_job {
	struct disk_job job;
	struct group *g;
	struct timeline timeline;
};

static bool votes(const struct group *g, uint64_t server)
{
	const struct raft_server *s = group_net_server(g, server);

	return s != NULL && s->role == RAFT_VOTER;
}

static bool is_recent(const struct group *g, uint64_t at_ms)
{
	return g->now_ms - at_ms <= GRANT_TIMEOUTS * group_election_ms(g);
}

static bool has_granted(const struct group *g, const struct peer *p)
{
	return p != NULL && p->granted_index != 0 &&
	       p->granted_index == libraft_last_index(g) &&
	       is_recent(g, p->granted_ms);
}

/* Return whether p runs, but answers no request for a vote because its log conflicts
 * with ours. */
static bool ignores_us(const struct group *g, const struct peer *p)
{
	return p != NULL && p->conflict_ms != 0 && is_recent(g, p->seen_ms) &&
	       !is_recent(g, most(p->conflict_ms, p->granted_ms));
}

bool group_moved_has_all(const struct group *g)
{
	const struct raft_configuration *c = libraft_servers(g);
	unsigned n_granted = 0, n_ignoring = 0;

	for (unsigned i = 0; i < c->n; i++) {
		const struct peer *p = group_net_peer(g, c->servers[i].id);

		if (c->servers[i].role != RAFT_VOTER)
			continue;
		if (c->servers[i].id == group_server_id(g) || has_granted(g, p))
			n_granted++;
		else if (ignores_us(g, p))
			n_ignoring++;
		else
			return false;
	}
	return votes(g, group_server_id(g)) && n_granted > n_ignoring;
}

bool group_moved_is_rebooted(const struct group *g)
{
	return g->is_moved && g->reboot_until_ms != 0;
}

/* There is evidence that the log is outdated, so this wait has no time limit. */
static void distrust_log(struct group *g)
{
	g->is_moved = true;
	g->reboot_until_ms = 0;
}

static void go_on(struct group *g, const char *why)
{
	if (!group_moved_is_rebooted(g))
		group_say(g, 5,
			  "this node uses its state although it was moved or "
			  "copied, because %s",
			  why);
	g->is_moved = false;
}

static bool is_only_voter(const struct group *g)
{
	const struct raft_configuration *c = libraft_servers(g);
	unsigned n = 0;

	for (unsigned i = 0; i < c->n; i++)
		n += c->servers[i].role == RAFT_VOTER;
	return n == 1 && votes(g, group_server_id(g));
}

void group_moved_open(struct group *g)
{
	const struct raft_server *self =
		group_net_server(g, group_server_id(g));

	g->is_moved = g->config.is_moved && libraft_servers(g)->n > 0;
	/* The image of a standby may be older than its promotion. */
	if (g->config.is_rebooted && !g->is_moved && self != NULL) {
		g->is_moved = true;
		g->reboot_until_ms = g->now_ms + REBOOT_MS;
	}
	g->moved_heard_ms = NEVER;
	g->timeline.known_index = libraft_last_index(g);
	g->is_forked = g->timeline.now.is_forked && group_is_alone(g);
	if (g->is_moved && is_only_voter(g))
		go_on(g, "it is the only voter");
}

static void end_reboot_wait(struct group *g)
{
	if (g->reboot_until_ms == 0 || g->now_ms < g->reboot_until_ms)
		return;
	if (g->is_moved)
		group_say(g, 4,
			  "a minute after a reboot, this node has neither "
			  "heard a leader nor reached all voters; it votes "
			  "again, and assumes that its disk was not reverted");
	g->is_moved = false;
	g->reboot_until_ms = 0;
	g->moved_choice.last_log_term = g->moved_choice.last_log_index = 0;
}

static bool ends_before(const struct raft_request_vote *v, uint64_t term,
			uint64_t index)
{
	return v->last_log_term != term ? v->last_log_term < term
					: v->last_log_index < index;
}

/* Could a vote for this candidate contradict what the original has promised? */
static bool is_barred(const struct group *g, const struct raft_request_vote *v)
{
	const struct raft_request_vote *chosen = &g->moved_choice;

	return (!v->pre_vote && v->term <= chosen->term) ||
	       ends_before(v, chosen->last_log_term, chosen->last_log_index);
}

/* Return whether this log, as far as index, has a later term than the committed entry
 * at the end of t. Then it lacks that entry. */
static bool overwrites(const struct group *g, uint64_t index,
		       const struct timeline_term *t)
{
	return t->term != 0 &&
	       libraft_term_at(g, least(index, t->last)) > t->term;
}

/* The rest of this log can never be committed without a fork, so its votes need not
 * protect it. */
static bool is_overruled(const struct group *g)
{
	const struct timeline_term *t = &g->timeline.overruling;

	return overwrites(g, libraft_last_index(g), t) &&
	       !overwrites(g, raft_commit_index(&g->raft), t) &&
	       timeline_newest(&g->timeline.now.terms).term <= t->term;
}

static bool is_barrier(const struct group *g, uint64_t index)
{
	const struct tail_entry *e = tail_at(&g->tail, index);

	return e != NULL && e->type == RAFT_BARRIER;
}

static bool is_deadlocked(const struct group *g)
{
	return overwrites(g, raft_commit_index(&g->raft),
			  &g->timeline.overruling) &&
	       libraft_state(g) != RAFT_LEADER &&
	       (g->leader_heard_ms == NEVER ||
		g->now_ms - g->leader_heard_ms >= DEADLOCK_MS);
}

/* Two voters whose committed entries conflict can never follow each other. If ours are
 * only barriers, they have changed nothing. So forget that they are committed, as a
 * restart would, and be overruled. */
static void forget_conflicting_barriers(struct group *g)
{
	const struct timeline_term *t = &g->timeline.overruling;
	uint64_t index = raft_commit_index(&g->raft);

	if (!is_deadlocked(g) || g->backlog_end > index)
		return;
	while (overwrites(g, index, t) && is_barrier(g, index))
		index--;
	if (!overwrites(g, index, t) && libraft_lower_commit(g, index))
		g->backlog_end = 0;
}

void group_moved_tick(struct group *g)
{
	end_reboot_wait(g);
	forget_conflicting_barriers(g);
}

bool group_moved_sends(const struct group *g, const struct raft_message *m)
{
	if (m->type == RAFT_REQUEST_VOTE &&
	    (is_barred(g, &m->request_vote) || is_overruled(g)))
		return false;
	if (!g->is_moved)
		return true;
	if (m->type == RAFT_REQUEST_VOTE)
		return m->request_vote.pre_vote;
	return m->type == RAFT_REQUEST_VOTE_RESULT &&
	       m->request_vote_result.pre_vote;
}

/* Note for how long the same leader has been heard without a break, in one
 * term. Our own term may be higher, from elections that nobody has heard of. */
static void hear_leader(struct group *g, const struct peer *p, uint64_t term)
{
	if (g->moved_heard_ms == NEVER || term != g->moved_term ||
	    p->server != g->moved_leader ||
	    g->now_ms - g->moved_heard_ms > HEARD_MS)
		g->moved_since_ms = g->now_ms;
	g->moved_heard_ms = g->now_ms;
	g->moved_term = term;
	g->moved_leader = p->server;
}

/* Return whether a leader has kept its majority while this server was mute. */
static bool is_led_without_us(const struct group *g)
{
	return g->is_moved && g->moved_heard_ms != NEVER &&
	       g->moved_term != FORKED_TERM &&
	       g->moved_heard_ms - g->moved_since_ms >= REFUTED_MS;
}

bool group_moved_is_refuted(const struct group *g)
{
	return is_led_without_us(g) && !group_moved_is_rebooted(g);
}

/* If the leader fails before it has committed in its term, no candidate may meet this
 * choice. So the time limit applies to it, too. */
static void follow_after_reboot(struct group *g,
				const struct raft_append_entries *a)
{
	if (!is_led_without_us(g) || !group_moved_is_rebooted(g))
		return;
	g->moved_choice =
		(struct raft_request_vote){.term = a->term,
					   .last_log_term = a->term,
					   .last_log_index = a->leader_commit};
	g->is_moved = false;
}

/* A candidate never returns to the pre-vote. So its request is answered as one, and
 * its next request can say that all agree. */
static bool takes_vote(struct group *g, const struct peer *p,
		       struct wire_message *m)
{
	struct raft_request_vote *v = &m->raft.request_vote;

	/* The library knows no leader, and would help to depose the one that is heard. */
	if (v->pre_vote)
		return g->moved_heard_ms == NEVER ||
		       g->now_ms - g->moved_heard_ms >= group_election_ms(g);
	libraft_enter_term(g, p, v->term);
	if (m->by_all && votes(g, p->server)) {
		g->moved_choice = *v;
		go_on(g, "all voters are reachable, and another one has the "
			 "longest log");
	}
	v->pre_vote = true;
	return v->last_log_index > 0; /* An empty log only tells a term. */
}

static void go_on_if_chosen(struct group *g, const struct peer *p)
{
	if (!group_moved_has_all(g))
		return;
	g->moved_choice.term = raft_current_term(&g->raft) + 1;
	libraft_enter_term(g, p, g->moved_choice.term);
	go_on(g, "all voters are reachable, and this one has the longest log");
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
	if (m->kind != RAFT_REQUEST_VOTE_RESULT ||
	    (!r->pre_vote && !r->vote_granted))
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

/* ---- The timeline ---- */

/* Seeds differ between servers, so their term says nothing. */
static void add_entry(struct group *g, uint64_t index)
{
	struct timeline_terms *h = &g->timeline.now.terms;
	uint64_t term = libraft_term_at(g, index);

	if (term > SEED_TERM && term >= timeline_newest(h).term)
		timeline_add(h, index, term);
}

void group_moved_apply(struct group *g, const struct raft_buffer *b)
{
	struct timeline_terms *h = &g->timeline.now.terms;
	const struct timeline_term was = timeline_newest(h);
	const uint64_t index = libraft_last_applied(g) + 1;
	const uint64_t snapshot = libraft_snapshot(g).index;

	if (!g->config.has_witness || index <= was.last)
		return;
	const bool has_gap = snapshot > was.last;

	for (uint64_t i = has_gap ? snapshot : was.last + 1; i <= index; i++)
		add_entry(g, i);
	if (!has_gap && timeline_newest(h).term != was.term)
		h->at[h->n - 1].sum =
			XXH3_64bits_withSeed(b->base, b->len, index);
	/* A commit shows that the cluster has this log, unless it needs nobody else. */
	if (!group_is_alone(g))
		g->timeline.now.is_forked = false;
	g->timeline.has_changed = true;
}

static int keep_work(struct disk_job *job)
{
	struct keep_job *k = (struct keep_job *)job;

	witness_note_timeline(wal_witness(k->g->wal), &k->timeline);
	return 0;
}

static void keep_done(struct disk_job *job)
{
	((struct keep_job *)job)->g->timeline.is_writing = false;
	free(job);
}

/* The store's worker does it, so that no append waits for it. */
void group_moved_keep(struct group *g)
{
	struct kept_timeline *h = &g->timeline;

	if (!h->has_changed ||
	    (!g->closing &&
	     (h->is_writing || g->now_ms - h->written_ms < KEEP_MS)))
		return;
	struct keep_job *k = xmalloc(sizeof(*k));

	*k = (struct keep_job){.job = {.work = keep_work, .done = keep_done},
			       .g = g,
			       .timeline = h->now};
	h->has_changed = false;
	h->is_writing = true;
	h->written_ms = g->now_ms;
	disk_post(g->store_disk, &k->job);
}

/* Get what is remembered of a server, or else a free place; or NULL. */
static struct timeline_server *place_of(struct group *g, uint64_t server)
{
	struct timeline_server *all = g->timeline.now.servers;
	struct timeline_server *unused = NULL;

	for (unsigned i = TIMELINE_SERVERS; i-- > 0;) {
		if (all[i].server == server)
			return &all[i];
		if (group_net_server(g, all[i].server) == NULL)
			unused = &all[i];
	}
	return unused;
}

uint64_t group_moved_remembered(struct group *g, uint64_t server)
{
	const struct timeline_server *s = place_of(g, server);

	return s != NULL && s->server == server ? s->index : 0;
}

/* No leader ever takes these entries out of this log. */
static uint64_t own_index(const struct group *g)
{
	return least(libraft_last_stored(g), raft_commit_index(&g->raft));
}

/* ---- What others remember ---- */

static void note_fork(struct group *g, struct peer *p)
{
	char node[GOSSIP_ID_SIZE];

	gossip_id_text(&p->node, node);
	if (!p->is_forked)
		group_say(g, 3,
			  "this node and the node %.8s have acknowledged "
			  "different changes: a voter's state was rolled back "
			  "to an older copy",
			  node);
	p->is_forked = true;
}

/* A reverted leader gives new entries the index and term of entries that it has
 * forgotten. Raft considers such entries equal, so no later leader would replace them. */
static bool may_have_reused_index(const struct group *g)
{
	const uint64_t commit = raft_commit_index(&g->raft);

	return commit < libraft_last_index(g) &&
	       libraft_term_at(g, commit + 1) <= g->timeline.led_term;
}

/* p remembers only an own_index() that this server has sent. An earlier process sent no
 * more than the log had at this start, so a higher index than this process has sent
 * proves a rollback. The last index would not do: a reverted leader adds new entries.
 *
 * A rollback is harmless once the lost entries are committed here again. They need not be
 * stored yet: they count in elections, and the node may already be up because of them.
 *
 * The only voter has nobody to wait for; see is_fork(). */
static void detect_rollback(struct group *g, const struct peer *p,
			    uint64_t remembered_index)
{
	if (remembered_index <=
	    most(g->timeline.known_index, raft_commit_index(&g->raft)))
		return;
	g->timeline.known_index = remembered_index;
	if (is_only_voter(g))
		return;
	g->timeline.n_rollbacks++;
	g->timeline.is_unusable |= may_have_reused_index(g);
	distrust_log(g);
	if (libraft_state(g) == RAFT_LEADER || libraft_is_in_vote(g))
		libraft_enter_term(g, p, raft_current_term(&g->raft) + 1);
}

/* Return whether p must learn at once what is remembered of it. A machine can be
 * reverted so quickly that no silence is noticed. */
static bool needs_reminder(struct group *g, const struct peer *p,
			   const struct wire_message *m)
{
	const struct raft_append_entries_result *r =
		&m->raft.append_entries_result;

	switch (m->kind) {
	case RAFT_APPEND_ENTRIES:
		return m->raft.append_entries.leader_commit <
		       group_moved_remembered(g, p->server);
	case RAFT_APPEND_ENTRIES_RESULT:
		return r->rejected != 0 &&
		       r->last_log_index < group_moved_remembered(g, p->server);
	case RAFT_REQUEST_VOTE:
	case RAFT_REQUEST_VOTE_RESULT:
		return true;
	default:
		return false;
	}
}

/* Timelines need not overlap, because they lack old terms and the entries of received
 * snapshots. But no other node can have committed more than the only server has. */
static bool is_fork(const struct group *g, const struct wire_timeline *m)
{
	struct bytes_in in = bytes_in_of(m->terms, m->len);
	struct timeline_terms terms;

	timeline_get_terms(&in, &terms);
	const struct timeline_term newest = timeline_newest(&terms);
	const bool is_ahead = newest.last > libraft_last_index(g) ||
			      newest.term > raft_current_term(&g->raft);

	return timeline_is_fork(&g->timeline.now.terms, &terms) ||
	       (is_ahead && group_is_alone(g) && !libraft_is_changing(g));
}

/* Return whether p has committed an entry that this log would overwrite. */
static bool note_overruling(struct group *g, const struct peer *p,
			    const struct wire_timeline *m)
{
	struct bytes_in in = bytes_in_of(m->terms, m->len);
	struct timeline_terms terms;

	timeline_get_terms(&in, &terms);
	const struct timeline_term newest = timeline_newest(&terms);

	if (!overwrites(g, libraft_last_index(g), &newest))
		return false;
	if (votes(g, p->server))
		g->timeline.overruling = newest;
	if (is_overruled(g) && libraft_is_in_vote(g))
		libraft_enter_term(g, p, raft_current_term(&g->raft) + 1);
	return true;
}

static void note_rival(struct group *g, uint64_t server,
		       const struct gossip_id *node)
{
	g->timeline.has_met_fork = true;
	g->timeline.rival = *node;
	g->timeline.rival_server = server;
	g->timeline.rival_until_ms = g->now_ms + RIVAL_MS;
}

static bool is_probe(const struct group *g, const struct wire_message *m)
{
	return g->config.has_witness && m->kind == WIRE_TIMELINE && m->to == 0;
}

static void recv_timeline(struct group *g, struct peer *p,
			  const struct wire_timeline *m)
{
	struct timeline_server *s = place_of(g, p->server);
	const bool has_forked = is_fork(g, m);

	if (!has_forked && !note_overruling(g, p, m))
		p->conflict_ms = 0;
	else if (p->conflict_ms == 0)
		p->conflict_ms = g->now_ms;
	if (has_forked) {
		note_fork(g, p);
		return;
	}
	detect_rollback(g, p, m->yours);
	if (s != NULL && group_net_server(g, p->server) != NULL &&
	    m->own > group_moved_remembered(g, p->server)) {
		*s = (struct timeline_server){p->server, m->own};
		g->timeline.has_changed = true;
	}
}

/* A leader has all that was committed up to its term. This also finds the fork
 * if its entries come by way of a feeder, or if it sends no timeline. */
static bool contradicts_timeline(const struct group *g,
				 const struct wire_message *m)
{
	const struct raft_append_entries *a = &m->raft.append_entries;
	const struct timeline_terms *h = &g->timeline.now.terms;

	if (m->kind != RAFT_APPEND_ENTRIES ||
	    a->term < raft_current_term(&g->raft) ||
	    a->term < timeline_newest(h).term)
		return false;
	for (unsigned i = 0; i <= a->n_entries; i++) {
		uint64_t term =
			i > 0 ? a->entries[i - 1].term : a->prev_log_term;

		if (term > SEED_TERM &&
		    timeline_excludes(h, a->prev_log_index + i, term))
			return true;
	}
	return false;
}

void group_abdicate(struct group *g)
{
	g->timeline.now.is_forked = g->timeline.has_changed = true;
	g->is_forked = true;
}

/* p has forked, and leads. Wait a little, so that it learns of that, too. */
static void hear_forked_leader(struct group *g, const struct peer *p)
{
	const bool has_other = g->feed.sign.server != p->server &&
			       g->leader_heard_ms != NEVER &&
			       g->now_ms - g->leader_heard_ms < HEARD_MS;

	note_rival(g, p->server, &p->node);
	if (has_other || libraft_state(g) == RAFT_LEADER)
		return;
	hear_leader(g, p, FORKED_TERM);
	if (g->moved_heard_ms - g->moved_since_ms >= REFUTED_MS)
		group_abdicate(g);
}

/* Readers are many, so they get no peer: only servers, and a leader. */
static struct peer *sender_of(struct group *g, const struct gossip_id *from,
			      const struct wire_message *m)
{
	const struct raft_server *s = group_net_server(g, m->from);
	struct gossip_id node = *from;
	struct peer *p = group_net_peer(g, m->from);

	if (!g->config.has_witness || m->to != group_server_id(g) ||
	    m->from == group_server_id(g) ||
	    (s != NULL && !group_net_node(g, s->id, s->address, &node)))
		return NULL;
	if (p == NULL && (s != NULL || m->kind < WIRE_ASK))
		p = group_net_add(g, m->from, &node);
	return p != NULL && gossip_id_equal(&p->node, from) ? p : NULL;
}

static bool is_new_reader(const struct group *g, const struct gossip_id *from,
			  const struct wire_message *m)
{
	if (!g->config.has_witness || m->kind != WIRE_ASK || m->ask.is_over)
		return false;
	for (size_t i = 0; i < g->feed.n_readers; i++)
		if (gossip_id_equal(&g->feed.readers[i].node, from))
			return false;
	return true;
}

/* Forks can have equal terms, so their entries may seem to match. A voter that took
 * them would follow the other fork's leader, instead of electing its own. */
static bool is_forked_feed(const struct group *g, const struct wire_message *m)
{
	const struct kept_timeline *h = &g->timeline;

	return m->kind == WIRE_FEED && h->has_met_fork &&
	       votes(g, group_server_id(g)) &&
	       (m->from == h->forked_server ||
		(g->now_ms < h->rival_until_ms &&
		 m->sign.server == h->rival_server));
}

bool group_moved_answer(struct group *g, const struct gossip_id *from,
			const struct wire_message *m, struct wire_timeline *out)
{
	const bool is_asked = m->kind == WIRE_TIMELINE && m->timeline.asks;
	struct peer *p = sender_of(g, from, m);

	*out = (struct wire_timeline){0};
	if (p == NULL)
		return is_probe(g, m) || is_new_reader(g, from, m);
	const bool is_back =
		p->seen_ms == 0 || g->now_ms - p->seen_ms > ABSENT_MS;
	const bool has_news = p->is_forked || p->shown_index != own_index(g);

	p->seen_ms = g->now_ms;
	if (!is_back && !is_asked && !needs_reminder(g, p, m) &&
	    (!has_news || g->now_ms - p->shown_ms < SHOW_MS))
		return false;
	*out = (struct wire_timeline){
		.asks = is_back && !is_asked,
		.own = own_index(g),
		.yours = group_moved_remembered(g, p->server)};
	p->shown_ms = g->now_ms;
	p->shown_index = out->own;
	g->timeline.known_index = most(g->timeline.known_index, out->own);
	return true;
}

bool group_moved_recv(struct group *g, const struct gossip_id *from,
		      struct wire_message *m)
{
	const bool is_timeline = m->kind == WIRE_TIMELINE;
	struct peer *p = sender_of(g, from, m);

	if (is_timeline && is_fork(g, &m->timeline)) {
		g->timeline.has_met_fork = true;
		g->timeline.forked_server = m->from;
		if (is_probe(g, m))
			note_rival(g, m->from, from);
	}
	if (is_forked_feed(g, m)) {
		group_wire_finish(m);
		return true;
	}
	if (p == NULL)
		return is_timeline;
	if (is_timeline)
		recv_timeline(g, p, &m->timeline);
	/* A former leader whose entries conflicted may have been overruled since. */
	if (m->kind == RAFT_REQUEST_VOTE_RESULT && p->conflict_ms == 0 &&
	    m->raft.request_vote_result.vote_granted)
		p->is_forked = false;
	/* A feeder's entries are the leader's, and group_moved_takes() has them. */
	if (!p->is_forked || m->kind >= WIRE_ASK)
		return is_timeline;
	if (m->kind == RAFT_APPEND_ENTRIES)
		hear_forked_leader(g, p);
	group_wire_finish(m);
	return true;
}

const struct peer *group_moved_forked(const struct group *g)
{
	for (size_t i = 0; i < g->n_peers; i++)
		if (g->peers[i]->is_forked &&
		    group_net_server(g, g->peers[i]->server) != NULL)
			return g->peers[i];
	return NULL;
}

/* ---- Messages ---- */

/* leader may stand for one that is heard by way of a feeder. */
static bool is_forked_leader(struct group *g, const struct peer *leader,
			     const struct wire_message *m)
{
	struct peer *p = group_net_peer(g, leader->server);

	if (contradicts_timeline(g, m)) {
		p = group_net_add(g, leader->server, &leader->node);
		if (p == NULL)
			return true;
		note_fork(g, p);
	}
	if (p == NULL || !p->is_forked)
		return false;
	hear_forked_leader(g, p);
	return true;
}

static bool filter_message(struct group *g, struct peer *p,
			   struct wire_message *m)
{
	if (g->timeline.is_unusable || is_forked_leader(g, p, m) ||
	    libraft_is_second_leader(g, m))
		return false;
	note_grant(g, p, m);
	if (contradicts_seed(g, m))
		distrust_log(g);
	/* The library refuses an empty log, but still learns the term. */
	if (m->kind == RAFT_REQUEST_VOTE &&
	    is_barred(g, &m->raft.request_vote)) {
		m->raft.request_vote.last_log_index = 0;
		m->raft.request_vote.last_log_term = 0;
		m->by_all = false;
	}
	if (!g->is_moved)
		return true;
	switch (m->kind) {
	case RAFT_APPEND_ENTRIES:
		hear_leader(g, p, m->raft.append_entries.term);
		follow_after_reboot(g, &m->raft.append_entries);
		return !g->is_moved;
	case RAFT_INSTALL_SNAPSHOT:
		hear_leader(g, p, m->raft.install_snapshot.term);
		return false;
	case RAFT_REQUEST_VOTE:
		return takes_vote(g, p, m);
	case RAFT_REQUEST_VOTE_RESULT:
		if (m->raft.request_vote_result.pre_vote)
			go_on_if_chosen(g, p);
		return false;
	default:
		return false;
	}
}

bool group_moved_takes(struct group *g, struct peer *p, struct wire_message *m)
{
	const struct timeline_term *t = &g->timeline.overruling;
	struct raft_request_vote *v = &m->raft.request_vote;

	if (m->kind == RAFT_REQUEST_VOTE_RESULT && is_overruled(g))
		return false;
	if (!filter_message(g, p, m))
		return false;
	/* The library compares the candidate's log with the whole of ours. */
	if (m->kind == RAFT_REQUEST_VOTE && is_overruled(g) &&
	    !ends_before(v, t->term, t->last)) {
		v->last_log_index = libraft_last_index(g);
		v->last_log_term = libraft_term_at(g, v->last_log_index);
	}
	return true;
}
