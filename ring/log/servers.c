/* SPDX-License-Identifier: MIT */
/* The servers of the group, their roles, and which of them leads. */
#include "ring/log/group_impl.h"

#include <assert.h>
#include <string.h>

#define DISK_SLOW_MS 1000  /* rule 16 */
#define DISK_HUNG_MS 10000 /* then even a slow disk is a better one */

enum ring_role group_role_of(int role)
{
	switch (role) {
	case RAFT_STANDBY:
		return RING_ROLE_STANDBY;
	case RAFT_VOTER:
		return RING_ROLE_VOTER;
	case RAFT_SPARE:
		return RING_ROLE_SPARE;
	default:
		return RING_ROLE_NONE;
	}
}

static unsigned count_voters(const struct group *g)
{
	const struct raft_configuration *c = libraft_servers(g);
	unsigned n = 0;

	for (unsigned i = 0; i < c->n; i++)
		n += c->servers[i].role == RAFT_VOTER;
	return n;
}

bool group_leads(const struct group *g)
{
	return libraft_state(g) == RAFT_LEADER && !g->failed && !g->stalled;
}

/* A leader that is heard through other nodes is heard less often. */
static bool hears_leader(const struct group *g)
{
	return g->leader_heard_ms != NEVER &&
	       g->now_ms - g->leader_heard_ms <
		       (g->feed.direct_at_ms >= g->feed.sign_at_ms
				? group_election_ms(g)
				: 2 * group_election_ms(g));
}

bool group_in_contact(const struct group *g)
{
	const struct raft_configuration *c = libraft_servers(g);
	unsigned n = 0;

	if (g->failed || g->stalled)
		return false;
	if (libraft_state(g) != RAFT_LEADER)
		return hears_leader(g);
	for (unsigned i = 0; i < c->n; i++) {
		if (c->servers[i].role != RAFT_VOTER)
			continue;
		n += c->servers[i].id == group_server_id(g) ||
		     group_net_hears(g, group_net_peer(g, c->servers[i].id));
	}
	return n > count_voters(g) / 2;
}

void group_roles_status(const struct group *g, struct group_status *out)
{
	const struct raft_server *self =
		group_net_server(g, group_server_id(g));
	const char *address = NULL;
	raft_id leader = 0;

	libraft_leader(g, &leader, &address);
	out->has_leader = leader != 0 &&
			  group_net_node(g, leader, address, &out->leader) &&
			  (libraft_state(g) == RAFT_LEADER || hears_leader(g));
	out->leader_term = g->feed.sign.server == leader
				   ? g->feed.sign.term
				   : raft_current_term(&g->raft);
	out->is_leader_ready =
		libraft_term_at(g,
				raft_commit_index((struct raft *)&g->raft)) ==
		out->leader_term;
	out->is_fed = g->feed.is_fed;
	out->feeder = g->feed.feeder;
	out->in_contact = group_in_contact(g);
	out->is_changing = libraft_is_changing(g);
	out->is_receiving = g->arrival != NULL || libraft_is_installing(g);
	out->is_moved = g->is_moved;
	out->is_rebooted = group_moved_is_rebooted(g);
	out->is_refuted = group_moved_is_refuted(g);
	out->n_rollbacks = g->timeline.n_rollbacks;
	out->is_unusable = g->timeline.is_unusable;
	out->is_forked = g->is_forked;
	out->has_met_fork = g->timeline.has_met_fork;
	if (g->now_ms < g->timeline.rival_until_ms)
		out->rival = g->timeline.rival;
	if (group_moved_forked(g) != NULL)
		out->forked = group_moved_forked(g)->node;
	out->role = self != NULL ? group_role_of(self->role) : RING_ROLE_NONE;
	out->n_voters = count_voters(g);
}

size_t group_servers(const struct group *g, struct group_server *out,
		     size_t max)
{
	for (unsigned i = 0; i < libraft_servers(g)->n && i < max; i++) {
		const struct raft_server *s = &libraft_servers(g)->servers[i];
		struct peer *p = group_net_peer(g, s->id);
		raft_index match = 0;

		out[i] = (struct group_server){
			.server = s->id,
			.role = group_role_of(s->role),
			.heard_ms = p != NULL ? p->heard_ms : NEVER,
			.n_chunks = p != NULL ? p->n_chunks : 0,
			.awaits_entries = p != NULL && p->flying > 0};
		bool is_node =
			group_net_node(g, s->id, s->address, &out[i].node);

		assert(is_node); /* checked when it was decoded */
		(void)is_node;
		if (libraft_state(g) == RAFT_LEADER &&
		    raft_match_index(&g->raft, s->id, &match) == 0)
			out[i].match = match;
	}
	return libraft_servers(g)->n;
}

/* Raft ids are random, so their sum is a good hash. */
bool group_hash_voters(const struct group *g, uint64_t index, uint64_t *out)
{
	struct raft_configuration c = {0};

	if (index > libraft_last_applied(g) || libraft_is_installing(g))
		return false;
	bool is_known = configuration_at(g, index, &c) <= index;

	*out = 0;
	for (unsigned i = 0; i < c.n; i++)
		if (c.servers[i].role == RAFT_VOTER)
			*out += c.servers[i].id;
	raft_configuration_close(&c);
	return is_known;
}

/* ---- Rule 16 ---- */

static void set_stalled(struct group *g, bool stalled)
{
	if (g->stalled == stalled || g->failed)
		return;
	g->stalled = stalled;
	group_say(g, stalled ? 4 : 5,
		  stalled ? "the log's disk does not answer; until it does, "
			    "this node does not take part in Raft"
			  : "the log's disk answers again");
}

/* Has a majority stored an entry that this leader is still writing? */
static bool is_overtaken(struct group *g)
{
	const struct raft_configuration *c = libraft_servers(g);
	unsigned n = 0;

	for (unsigned i = 0; i < c->n; i++) {
		raft_index match = 0;

		n += c->servers[i].role == RAFT_VOTER &&
		     raft_match_index(&g->raft, c->servers[i].id, &match) ==
			     0 &&
		     match > libraft_last_stored(g);
	}
	return 2 * n > count_voters(g);
}

/* Should the leader hand over, because of the slow write that began at write_ms?
 * An election needs several flushes, while renewing a lease needs none. So if the
 * other disks are slow too, a handover would only let all leases expire. */
static bool should_hand_over(struct group *g, uint64_t write_ms)
{
	if (g->log_full)
		return true;
	if (!is_overtaken(g)) {
		g->all_slow_ms = g->now_ms;
		return false;
	}
	return g->all_slow_ms < write_ms ||
	       g->now_ms - g->all_slow_ms > DISK_HUNG_MS;
}

/* Find a voter that answers and has disk space. 0 lets the library choose. */
static raft_id find_voter_with_room(const struct group *g)
{
	const struct raft_configuration *c = libraft_servers(g);

	for (unsigned i = 0; i < c->n; i++) {
		const struct peer *p = group_net_peer(g, c->servers[i].id);

		if (c->servers[i].role == RAFT_VOTER && group_net_hears(g, p) &&
		    !p->is_low &&
		    group_net_match(g, p) >= libraft_last_applied(g))
			return p->server;
	}
	return 0;
}

static void hand_over(struct group *g)
{
	if (libraft_is_transferring(g))
		return;
	memset(&g->transfer, 0, sizeof(g->transfer));
	raft_transfer(&g->raft, &g->transfer,
		      g->was_full ? find_voter_with_room(g) : 0, NULL);
}

bool group_step_down(struct group *g)
{
	const raft_id next = group_leads(g) ? find_voter_with_room(g) : 0;

	if (next == 0 || libraft_is_transferring(g))
		return false;
	memset(&g->transfer, 0, sizeof(g->transfer));
	return raft_transfer(&g->raft, &g->transfer, next, NULL) == 0;
}

bool group_is_disk_slow(const struct group *g)
{
	uint64_t oldest = group_io_oldest(g);

	return oldest != NEVER && g->now_ms - oldest > DISK_SLOW_MS;
}

bool group_is_stuck(const struct group *g)
{
	uint64_t oldest = group_io_oldest(g);

	return g->lag.is_stalled ||
	       (oldest != NEVER && g->now_ms - oldest > DISK_HUNG_MS &&
		g->heard_commit > libraft_last_stored(g));
}

/* React if the log's disk does not answer. Without other voters there is no
 * server to hand over to, and none that waits. A full disk is slow as well; but
 * a leader that reports this is better than none, and a follower goes on
 * listening. */
void group_roles_check_disk(struct group *g)
{
	bool leader = libraft_state(g) == RAFT_LEADER;

	if (!group_is_disk_slow(g)) {
		set_stalled(g, false);
		g->slow_since_ms = NEVER;
	} else if (g->slow_since_ms != NEVER) {
		if (!g->log_full && (!leader || g->now_ms - g->slow_since_ms >
							group_election_ms(g)))
			set_stalled(g, true);
	} else if (leader && count_voters(g) > 1 &&
		   should_hand_over(g, group_io_oldest(g))) {
		g->slow_since_ms = g->now_ms;
		hand_over(g);
	}
}

/* ---- Rule 37 ---- */

void group_hear_commit(struct group *g, const struct raft_append_entries *a)
{
	if (a->term > g->heard_term ||
	    (a->term == g->heard_term && a->leader_commit > g->heard_commit)) {
		g->heard_term = a->term;
		g->heard_commit = a->leader_commit;
	}
}

void group_check_lag(struct group *g)
{
	bool was_stalled = g->lag.is_stalled;
	const struct lag_view view = {
		.committed =
			libraft_state(g) == RAFT_LEADER ? 0 : g->heard_commit,
		.applied = libraft_last_applied(g),
		.stored = libraft_last_stored(g),
		.n_snapshot_steps = g->n_snapshot_steps,
		.is_full = g->was_full && !g->feed.sign.lacks_room &&
			   !group_is_alone(g),
		.is_candidate = libraft_state(g) == RAFT_CANDIDATE};

	lag_update(&g->lag, &view, g->now_ms);
	if (g->lag.is_stalled && group_leads(g))
		hand_over(g); /* A leader cannot declare itself down. */
	if (g->lag.is_stalled != was_stalled && !g->failed)
		group_say(g, was_stalled ? 5 : 4,
			  was_stalled ? "this node follows the log again"
				      : "this node cannot follow the log, and "
					"lets its lease expire");
}
