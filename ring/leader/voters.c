/* SPDX-License-Identifier: MIT */
/* The leader decides which servers have a copy of the log, and which of them
 * vote. role.c chooses one change after the other; this file gives it the
 * facts, and carries out the changes.
 *
 *   a joiner      a node that reads the log offers to be a server, if one is
 *                 missing
 *   a leaver      a node asks to leave: its vote and its copy are taken away
 *                 first
 *   a lost log    the node of a server asks under another raft id: the old
 *                 server is over
 *
 * The nodes repeat what they ask for, so what is recorded here may be lost with
 * the leadership. */
#include <errno.h>
#include <stdio.h>

#include "gossip/base/mem.h"
#include "ring/leader/role.h"
#include "ring/ring_impl.h"

#define JOINERS_MAX 1024
#define ROLES_MS    1000 /* at most, between two looks at the view */
#define PROBE_MS    100	 /* between a probe and the next look */
#define TRANSFER_MS 1000 /* then leadership was not taken over */
#define YIELD_MS    50	 /* between two transfers */
#define RETURNED_MS 700	 /* leadership that has come back is kept so long */
#define FRESH_MS    (REPEAT_MS / 2) /* a younger leave is ignored */

void voters_destroy(struct ring *r)
{
	free(r->voters.joiners.items);
	free(r->voters.leavers.items);
	free(r->voters.failures.items);
}

void voters_unsend(struct ring *r)
{
	r->voters.joiners.n = r->voters.leavers.n = r->voters.failures.n = 0;
	r->voters.step = ROLE_NOTHING;
	/* A leader that leaves must not hand over to another node that leaves:
	 * it listens first. */
	r->voters.from_ms = r->leave.is_leaving ? r->now_ms + 2 * REPEAT_MS : 0;
	r->voters.at_ms = 0;
}

/* ---- Joiners ---- */

static void refuse(struct ring *r, const struct message_join *j,
		   enum message_why why)
{
	struct message_refusal no = {
		.whom = j->server, .why = why, .settings = *ring_settings(r)};
	struct buf b = {0};

	message_put_refusal(&b, &no);
	ring_send(r, &j->node, &b);
	free(b.base);
}

static bool is_name_taken(const struct ring *r, const struct gossip_id *id,
			  const char *name)
{
	const struct ring_node *n = NULL;

	while ((n = machine_next_node(r->keys, n)) != NULL)
		if (n->up && !gossip_id_equal(&n->id, id) &&
		    strcmp(n->name, name) == 0)
			return true;
	return false;
}

static struct asker *find_asker(const struct askers *all,
				const struct gossip_id *node)
{
	for (size_t i = 0; i < all->n; i++)
		if (gossip_id_equal(&all->items[i].node, node))
			return &all->items[i];
	return NULL;
}

static struct asker *add_asker(struct ring *r, struct askers *all)
{
	if (all->n == JOINERS_MAX)
		return NULL;
	all->items = xgrown(all->items, all->n, &all->cap, sizeof(*all->items));
	r->voters.at_ms = 0;
	all->items[all->n] = (struct asker){.since_ms = r->now_ms};
	return &all->items[all->n++];
}

static void forget_askers(const struct ring *r, struct askers *all)
{
	size_t kept = 0;

	for (size_t i = 0; i < all->n; i++)
		if (r->now_ms - all->items[i].heard_ms <= SILENT_MS)
			all->items[kept++] = all->items[i];
	all->n = kept;
}

static void add_joiner(struct ring *r, const struct message_join *j)
{
	struct asker *a = find_asker(&r->voters.joiners, &j->node);

	if (a == NULL)
		a = add_asker(r, &r->voters.joiners);
	if (a == NULL)
		return;
	a->node = j->node;
	a->server = j->server;
	a->heard_ms = r->now_ms;
}

/* A member that does not lead passes a JOIN on, once. */
static void pass_on(struct ring *r, struct message_join *j)
{
	const struct group_status *s = &r->log.status;
	struct buf b = {0};

	if (j->hops > 0 || !s->has_leader || ring_is_self(r, &s->leader))
		return;
	j->hops = 1;
	message_put_join(&b, j);
	ring_send(r, &s->leader, &b);
	free(b.base);
}

void voters_on_join(struct ring *r, struct bytes_in *body,
		    const struct gossip_id *from)
{
	char text[RING_ERRMSG_SIZE];
	struct message_join j;

	if (message_get_join(body, &j) != 0 || ring_is_self(r, &j.node) ||
	    (j.hops == 0 && !gossip_id_equal(&j.node, from)))
		return;
	if (!r->log.status.is_leader)
		pass_on(r, &j);
	else if (!gossip_id_equal(&j.cluster, &r->config.cluster))
		refuse(r, &j, MESSAGE_OTHER_CLUSTER);
	else if (ring_settings_agree(&j.settings, ring_settings(r), text) != 0)
		refuse(r, &j, MESSAGE_OTHER_SETTINGS);
	else if (is_name_taken(r, &j.node, j.name))
		refuse(r, &j, MESSAGE_NAME_TAKEN);
	else
		add_joiner(r, &j);
}

static bool is_able(const struct ring_node *n)
{
	return n->up && !n->is_client && !n->voting.is_retiring;
}

/* Should this node, which is no server, offer to be one? If a server is needed,
 * the nodes of each zone offer themselves in the order of their indexes: two at
 * first, and one more for each REPEAT_MS in which none is taken. */
bool voters_want(struct ring *r, struct ring_voting own)
{
	const struct group_server *old = log_server_of(r, &r->config.id);
	const struct ring_node *n = NULL;
	struct zones servers = {0}, able = {0};
	size_t before = 0;

	if (old != NULL && old->server != group_server_id(r->group))
		return true; /* the log that it had is lost */
	if (r->log.status.failed || r->log.status.is_stuck || own.is_retiring)
		return false;

	while ((n = machine_next_node(r->keys, n)) != NULL) {
		const struct group_server *s = log_server_of(r, &n->id);

		if (!is_able(n))
			continue;
		zones_add(&able, n->voting.zone);
		if (s != NULL && stalls_of(r, s->server) == RING_STALL_NONE)
			zones_add(&servers, n->voting.zone);
		before += s == NULL && n->index < r->life.self &&
			  strcmp(n->voting.zone, own.zone) == 0;
	}
	/* Dead voters keep their votes until a node offers to replace one, even
	 * if the nodes that are left would need no more servers. */
	bool can_replace = servers.n_nodes < r->log.n_voters;

	if (!can_replace && !role_lacks(&servers, &able, own.zone)) {
		r->voters.lacks_ms = 0;
		return false;
	}
	if (r->voters.lacks_ms == 0)
		r->voters.lacks_ms = r->now_ms;
	return before <= 1 + (r->now_ms - r->voters.lacks_ms) / REPEAT_MS;
}

/* ---- Leavers ---- */

static bool is_up(const struct ring *r, const struct gossip_id *node)
{
	const struct ring_node *n =
		machine_node(r->keys, machine_find_node(r->keys, node));

	return n != NULL && n->up;
}

/* Tell a node that by a committed configuration it no longer votes (holes 28).
 * This takes the way on which its wish came, because it may be cut off from
 * this node alone. */
static void say_farewell(struct ring *r, const struct asker *a)
{
	const struct ring_node *n =
		machine_node(r->keys, machine_find_node(r->keys, &a->node));
	const struct group_server *s = log_server_of(r, &a->node);
	struct message_farewell f = {.number = a->number};
	struct buf b = {0};

	if (r->log.status.is_changing ||
	    (s != NULL && s->role == RING_ROLE_VOTER))
		return;
	f.is_over = !is_up(r, &a->node) || n->boot != a->boot ||
		    n->epoch != a->epoch;
	if (!gossip_id_equal(&a->by, &a->node))
		f.to = a->node;
	message_put_farewell(&b, &f);
	ring_send(r, &a->by, &b);
	free(b.base);
}

void voters_on_leaving(struct ring *r, const struct message_leave *leave,
		       const struct gossip_id *by)
{
	struct asker *a = find_asker(&r->voters.leavers, &leave->node);

	if (leave->wish == MESSAGE_STAYS) {
		if (a != NULL)
			*a = r->voters.leavers.items[--r->voters.leavers.n];
		r->voters.at_ms = 0;
		return;
	}
	if (a == NULL)
		a = add_asker(r, &r->voters.leavers);
	if (a == NULL)
		return;
	a->node = leave->node;
	a->by = *by;
	a->heard_ms = r->now_ms;
	r->voters.at_ms = 0;
	a->number = leave->number;
	a->boot = leave->boot;
	a->epoch = leave->epoch;
	say_farewell(r, a);
}

/* ---- The view for role.c ---- */

static void set_state(const struct ring *r, struct role_node *n,
		      const struct group_server *s)
{
	static const enum role_state states[] = {
		[MEMBER_ALIVE] = ROLE_ALIVE,	[MEMBER_SUSPECT] = ROLE_SUSPECT,
		[MEMBER_DEAD] = ROLE_DEAD,	[MEMBER_LEFT] = ROLE_GONE,
		[MEMBER_FORGOTTEN] = ROLE_GONE,
	};
	const struct member *m = member_find(r, &n->id);
	const struct asker *joins = find_asker(&r->voters.joiners, &n->id);
	const struct asker *leaves = find_asker(&r->voters.leavers, &n->id);

	/* Messages that were held up by a network cut come all at once, and may
	 * be outdated. So a leave counts only if it was repeated over some
	 * time. */
	if (leaves != NULL && leaves->heard_ms - leaves->since_ms < FRESH_MS)
		leaves = NULL;
	n->state = n->is_self ? ROLE_ALIVE : ROLE_SUSPECT;
	n->since_ms = r->log.leader_since_ms;
	if (m != NULL && !n->is_self) {
		n->state = states[m->state];
		n->since_ms = m->since_ms;
	}
	if (leaves != NULL) {
		n->state = ROLE_LEAVING;
		n->since_ms = leaves->since_ms;
	}
	if (s != NULL && joins != NULL && joins->server != s->server)
		n->state = ROLE_GONE;
}

static uint64_t failed_ms(const struct ring *r, uint64_t server)
{
	for (size_t i = 0; i < r->voters.failures.n; i++)
		if (r->voters.failures.items[i].server == server)
			return r->voters.failures.items[i].heard_ms;
	return 0;
}

/* A node that was never up has not said yet whether it is a client, so it
 * counts as one. So does a node that is forgotten, unless it votes: the reuse of
 * its slot in the node table must not cost its vote (holes 44). */
static bool is_client(const struct ring *r, const struct gossip_id *id,
		      const struct ring_node *node,
		      const struct group_server *s)
{
	if (node != NULL)
		return node->is_client;
	return !ring_is_self(r, id) &&
	       (s == NULL || s->role != RING_ROLE_VOTER);
}

/* The log forgets a node that has been down for a day when a new one takes its
 * place. Its name is not known then. */
static bool is_superseded(const struct ring *r, const struct ring_node *node)
{
	return node == NULL ||
	       (!node->up && is_name_taken(r, &node->id, node->name));
}

/* Describe a node for role.c. s is NULL for a joiner that is not in the
 * configuration. */
static struct role_node node_of(const struct ring *r,
				const struct gossip_id *id, uint64_t server,
				const struct group_server *s)
{
	const struct ring_node *node =
		machine_node(r->keys, machine_find_node(r->keys, id));
	const struct progress_server *progress =
		progress_find(&r->stalls.progress, server);
	struct role_node n = {.id = *id,
			      .failed_ms = failed_ms(r, server),
			      .weight = node != NULL ? node->weight : 0,
			      .is_client = is_client(r, id, node, s),
			      .is_self = ring_is_self(r, id)};

	if (node != NULL)
		n.voting = node->voting;
	if (s != NULL) {
		n.is_superseded = !n.is_self && is_superseded(r, node);
		n.role = s->role;
		n.heard_ms = s->heard_ms != UINT64_MAX ? s->heard_ms : 0;
		n.match = s->match;
	}
	if (progress != NULL) {
		n.stored_ms = progress->stored_ms;
		n.is_stalled = progress->is_stalled;
	}
	set_state(r, &n, s);
	return n;
}

/* List the servers, and behind them the joiners that are none. servers[] gets
 * the raft id of each. */
static size_t make_view(const struct ring *r, struct role_node *nodes,
			uint64_t *servers)
{
	size_t n = 0;

	for (size_t i = 0; i < r->log.n_servers; i++) {
		const struct group_server *s = &r->log.servers[i];

		servers[n] = s->server;
		nodes[n++] = node_of(r, &s->node, s->server, s);
	}
	for (size_t i = 0; i < r->voters.joiners.n; i++) {
		const struct asker *j = &r->voters.joiners.items[i];
		const struct group_server *s = log_server_of(r, &j->node);

		if (s != NULL && s->server == j->server)
			continue;
		servers[n] = j->server;
		nodes[n++] = node_of(r, &j->node, j->server, NULL);
	}
	return n;
}

static struct zones count_others(const struct ring *r)
{
	const struct ring_node *n = NULL;
	struct zones others = {0};

	while ((n = machine_next_node(r->keys, n)) != NULL)
		if (is_able(n) && log_server_of(r, &n->id) == NULL &&
		    find_asker(&r->voters.joiners, &n->id) == NULL)
			zones_add(&others, n->voting.zone);
	return others;
}

/* ---- Carrying out changes ---- */

static const char *const steps[] = {
	[ROLE_ADD] = "is added",
	[ROLE_TO_SPARE] = "becomes a spare",
	[ROLE_TO_STANDBY] = "becomes a standby",
	[ROLE_TO_VOTER] = "becomes a voter",
	[ROLE_REMOVE] = "is removed",
	[ROLE_TRANSFER] = "is asked to lead",
};

static void say(struct ring *r, const struct gossip_id *id, enum role_step step,
		int rc)
{
	const struct ring_node *n =
		machine_node(r->keys, machine_find_node(r->keys, id));

	ring_say(r, rc == 0 ? 6 : 4, "the Raft server of %s %s%s%s",
		 n != NULL ? n->name : "a new node", steps[step],
		 rc != 0 ? ": " : "", rc != 0 ? strerror(-rc) : "");
}

static int carry_out(struct ring *r, enum role_step step, uint64_t server,
		     const struct gossip_id *node)
{
	static const enum group_change_kind kinds[] = {
		[ROLE_ADD] = GROUP_ADD,
		[ROLE_TO_SPARE] = GROUP_TO_SPARE,
		[ROLE_TO_STANDBY] = GROUP_TO_STANDBY,
		[ROLE_TO_VOTER] = GROUP_TO_VOTER,
		[ROLE_REMOVE] = GROUP_REMOVE,
	};

	if (step == ROLE_TRANSFER)
		return group_transfer(r->group, r->now_ms, server);
	return group_change(r->group, r->now_ms, kinds[step], server, node);
}

static void note_failure(struct ring *r, uint64_t server)
{
	for (size_t i = 0; i < r->voters.failures.n; i++)
		if (r->voters.failures.items[i].server == server) {
			r->voters.failures.items[i].heard_ms = r->now_ms;
			return;
		}
	struct asker *f = add_asker(r, &r->voters.failures);

	if (f == NULL)
		return;
	f->server = server;
	f->heard_ms = r->now_ms;
}

static bool is_under_way(const struct ring *r)
{
	if (r->voters.step == ROLE_TRANSFER)
		return r->now_ms - r->voters.since_ms < TRANSFER_MS;
	return r->log.status.is_changing;
}

/* Was the last change done? If it was a transfer it has failed, since this node
 * still leads. */
static void look_back(struct ring *r)
{
	static const enum ring_role wanted[] = {
		[ROLE_ADD] = RING_ROLE_SPARE,
		[ROLE_TO_SPARE] = RING_ROLE_SPARE,
		[ROLE_TO_STANDBY] = RING_ROLE_STANDBY,
		[ROLE_TO_VOTER] = RING_ROLE_VOTER,
		[ROLE_REMOVE] = RING_ROLE_NONE,
		/* Never true, since it is a voter: the transfer failed. */
		[ROLE_TRANSFER] = RING_ROLE_NONE,
	};
	enum ring_role role = RING_ROLE_NONE;

	if (r->voters.step == ROLE_NOTHING || is_under_way(r))
		return;
	for (size_t i = 0; i < r->log.n_servers; i++)
		if (r->log.servers[i].server == r->voters.server)
			role = r->log.servers[i].role;
	if (role == wanted[r->voters.step])
		r->voters.changed_ms = r->now_ms;
	else
		note_failure(r, r->voters.server);
	r->voters.step = ROLE_NOTHING;
	r->voters.at_ms = 0;
	/* A server that was removed hears nothing more of the group, and knows
	 * no leader: so tell it now. */
	for (size_t i = 0; i < r->voters.leavers.n; i++)
		say_farewell(r, &r->voters.leavers.items[i]);
}

/* Propose an empty entry, so that the standbys have something to store. */
static void probe(struct ring *r)
{
	struct buf b = {0};

	if (r->log.in_flight > 0)
		return;
	ring_begin_entry(r, &b);
	(void)ring_propose(r, &b); /* the next look tries again */
	free(b.base);
}

static void take_step(struct ring *r, struct role_node *nodes,
		      uint64_t *servers)
{
	struct role_view view = {.nodes = nodes,
				 .n = make_view(r, nodes, servers),
				 .others = count_others(r),
				 .changed_ms = r->voters.changed_ms,
				 .is_changing = r->log.status.is_changing ||
						r->voters.step != ROLE_NOTHING};

	for (size_t i = 0; i < view.n; i++)
		if (nodes[i].match > view.last)
			view.last = nodes[i].match;
	struct role_change next = role_next(&view, r->now_ms);

	if (next.step == ROLE_NOTHING) {
		if (next.again_ms < r->voters.at_ms)
			r->voters.at_ms = next.again_ms;
		return;
	}
	if (next.step == ROLE_PROBE) {
		probe(r);
		r->voters.at_ms = r->now_ms + PROBE_MS;
		return;
	}
	int rc = carry_out(r, next.step, servers[next.node],
			   &nodes[next.node].id);

	if (rc != -EBUSY) /* then it is tried again */
		say(r, &nodes[next.node].id, next.step, rc);
	r->voters.step = rc == 0 ? next.step : ROLE_NOTHING;
	r->voters.server = servers[next.node];
	r->voters.since_ms = r->now_ms;
	if (rc != 0 && rc != -EBUSY)
		note_failure(r, r->voters.server);
	/* If it offers itself again at once, other nodes get their turn first. */
	if (rc == 0 && next.step == ROLE_REMOVE && nodes[next.node].is_stalled)
		note_failure(r, r->voters.server);
}

/* If the others yield as well, leadership comes back. Passed on at once, it would
 * go round, and nothing would be committed. */
static void yield(struct ring *r)
{
	struct voters *v = &r->voters;
	uint64_t term = r->log.status.term;

	if (v->yielded_term != 0 && v->yielded_term != term) {
		v->yielded_term = 0;
		v->yields_from_ms = r->now_ms + RETURNED_MS;
	}
	if (r->now_ms >= v->yields_from_ms &&
	    group_transfer(r->group, r->now_ms, 0) == 0)
		v->yielded_term = term;
}

uint64_t voters_next_ms(const struct ring *r)
{
	if (r->voters.yields && !r->log.is_alone)
		return r->now_ms + YIELD_MS;
	if (r->voters.n_members != r->members.n_changes)
		return r->voters.from_ms;
	return r->voters.at_ms > r->voters.from_ms ? r->voters.at_ms
						   : r->voters.from_ms;
}

void voters_run(struct ring *r)
{
	if (r->voters.yields && !r->log.is_alone) {
		yield(r);
		return;
	}
	look_back(r);
	forget_askers(r, &r->voters.joiners);
	forget_askers(r, &r->voters.leavers);
	if (r->now_ms < voters_next_ms(r))
		return;
	r->voters.n_members = r->members.n_changes;
	r->voters.at_ms = r->now_ms + ROLES_MS;
	if (r->log.status.role != RING_ROLE_VOTER)
		return;
	size_t most = r->log.n_servers + r->voters.joiners.n;
	struct role_node *nodes = xcalloc(most, sizeof(*nodes));
	uint64_t *servers = xcalloc(most, sizeof(*servers));

	take_step(r, nodes, servers);
	free(nodes);
	free(servers);
}
