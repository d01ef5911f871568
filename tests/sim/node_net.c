/* SPDX-License-Identifier: MIT */
/* Streams between nodes, as gossip/net/link.c keeps them over TCP. A lane is in
 * order. Lost data is sent again by the kernel, and arrives late. A lane that
 * is cut stalls, and breaks after 5 s; one to a missing process breaks at once.
 * Messages in a broken lane are lost, as are those sent during the pause after
 * it, and the receiver is probed next. With a bandwidth, urgent messages leave first,
 * and the bulk lanes of a node share the rest. If a node loses large packets, each of its
 * lanes stalls at the first large message.
 *
 * Also the heralds: each sends what its daemon entrusted to it to all members
 * that the daemon knew at that time, repeatedly, until one answers. */
#include "tests/sim/node.h"

#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "gossip/base/util.h"

#define RTO_US	    200000  /* until TCP retransmits */
#define USER_US	    5000000 /* until it gives up */
#define IDLE_US	    60000000
#define SHARED_US   1000000
#define LARGE_BYTES 1100
#define PAUSE_MS    100
#define PAUSE_MAX   2000
#define TELL_MS	    10000 /* fs/herald/child.c */
#define TELL_FIRST  20
#define TELL_LAST   500

bool net_is_cut(uint32_t from, uint32_t to)
{
	return world.cut[from][to] || world.nodes[from].is_dark ||
	       world.nodes[to].is_dark;
}

static uint64_t delay(void)
{
	uint64_t us = world.delay_us;

	return us + (world.jitter_us > 0 ? below(world.jitter_us + 1) : 0);
}

static bool is_lost(void)
{
	return world.loss > 0 && below(1000000) < world.loss;
}

/* ---- SWIM's links ---- */

void net_set(void)
{
	struct sim *sim = &world.sim;

	sim->link.delay_us = world.delay_us;
	sim->link.jitter_us = world.jitter_us;
	sim->link.loss = world.loss;
	sim->link.duplicate = world.loss / 4;
	sim->link.reorder = world.loss;
}

/* ---- Lanes ---- */

static uint64_t key_of(uint32_t from, uint32_t to, bool bulk)
{
	return (uint64_t)from << 32 | to << 1 | bulk;
}

/* Gives NULL if nothing was ever sent on that lane. */
static struct lane *find_lane(uint32_t from, uint32_t to, bool bulk)
{
	const uint64_t key = key_of(from, to, bulk);
	struct lane *l;

	HASH_FIND(hh, world.lanes, &key, sizeof(key), l);
	return l;
}

static struct lane *make_lane(uint32_t from, uint32_t to, bool bulk)
{
	struct lane *l = find_lane(from, to, bulk);

	if (l != NULL)
		return l;
	l = calloc(1, sizeof(*l));
	l->key = key_of(from, to, bulk);
	l->last = &l->first;
	HASH_ADD(hh, world.lanes, key, sizeof(l->key), l);
	return l;
}

static bool is_blocked(uint32_t from, uint32_t to, const struct lane *l)
{
	return net_is_cut(from, to) || net_is_cut(to, from) ||
	       (world.nodes[from].loses_large && l != NULL &&
		l->first != NULL && l->first->len > LARGE_BYTES);
}

static void drop_first(struct lane *l)
{
	struct parcel *p = l->first;

	l->first = p->next;
	if (l->first == NULL)
		l->last = &l->first;
	free(p);
}

static void drop_lane(struct lane *l)
{
	while (l->first != NULL)
		drop_first(l);
	l->stalled_us = 0;
	l->sending_us = least(l->sending_us, world.sim.now_us);
	if (world.bandwidth > 0)
		l->last_us = least(l->last_us, world.sim.now_us);
}

/* The stream is gone, which its sender notices. */
static void break_lane(uint32_t from, uint32_t to, bool bulk)
{
	struct lane *l = find_lane(from, to, bulk);
	const struct node *n = &world.nodes[from];

	drop_lane(l);
	l->lost_us = world.sim.now_us;
	l->used_us = 0;
	l->pause_ms = l->pause_ms == 0		? PAUSE_MS
		      : l->pause_ms < PAUSE_MAX ? 2 * l->pause_ms
						: PAUSE_MAX;
	l->paused_us = world.sim.now_us + l->pause_ms * 1000u;
	if (n->state == NODE_OFF)
		return;
	post((struct event){.kind = EVENT_HINT,
			    .node = from,
			    .serial = n->serial,
			    .a = to},
	     1);
}

static void post_lane(uint32_t from, uint32_t to, bool bulk, uint64_t in_us)
{
	post(
		(struct event){
			.kind = EVENT_LANE, .node = to, .a = from, .b = bulk},
		in_us);
}

/* Count the bulk lanes of n that were in use lately, and the lane `own`. */
static unsigned n_sharing(const struct node *n, const struct lane *own)
{
	unsigned count = 0;

	for (uint32_t i = 1; i <= world.plan.n_nodes; i++) {
		const struct lane *l = find_lane(n->number, i, true);

		count += l == own || (l != NULL && l->sending_us + SHARED_US >
							   world.sim.now_us);
	}
	return count;
}

/* Get when p has left the link of n. */
static uint64_t departure(struct node *n, struct lane *l, struct parcel *p,
			  bool bulk)
{
	uint64_t *busy_us = bulk ? &l->sending_us : &n->sending_us;

	uint32_t downlink = world.nodes[number_of(&p->to)].downlink;

	if (world.bandwidth == 0)
		return world.sim.now_us;
	p->takes_us = p->len * 1000000 / world.bandwidth *
		      (bulk ? n_sharing(n, l) : 1);
	if (bulk && downlink != 0)
		p->takes_us = most(p->takes_us, p->len * 1000000 / downlink);
	*busy_us = most(most(world.sim.now_us, n->sending_us), *busy_us) +
		   p->takes_us;
	return *busy_us;
}

static void append(struct lane *l, struct parcel *p, uint64_t departure_us)
{
	uint64_t at = departure_us + delay();

	for (uint64_t rto = RTO_US; is_lost() && rto < USER_US; rto *= 2)
		at += rto;
	if (l->used_us == 0) /* the connection is opened first */
		at += 3 * (uint64_t)world.delay_us;
	if (at <= l->last_us)
		at = l->last_us + 1;
	p->due_us = l->last_us = at;
	*l->last = p;
	l->last = &p->next;
	l->used_us = world.sim.now_us;
}

void net_send(struct node *n, const struct ring_message *m,
	      const uint8_t *bytes)
{
	uint32_t number = number_of(&m->to);

	if (number == 0 || n->is_ending || n->files.is_off)
		return;
	struct lane *l = make_lane(n->number, number, m->is_bulk);

	if (world.sim.now_us < l->paused_us) {
		l->lost_us = world.sim.now_us;
		return;
	}
	struct parcel *p = malloc(sizeof(*p) + m->len);

	*p = (struct parcel){.boot = sim_node(&world.sim, n->number)->boot,
			     .from = id_of(n->number),
			     .to = m->to,
			     .len = m->len};
	memcpy(p->bytes, bytes, m->len);
	n->n_messages++;
	n->n_bytes += m->len;
	world.n_sent += m->len;
	l->n_queued += m->len;
	append(l, p, departure(n, l, p, m->is_bulk));
	post_lane(n->number, number, m->is_bulk, p->due_us - world.sim.now_us);
}

void net_break_from(const struct node *n)
{
	for (uint32_t i = 1; i <= world.plan.n_nodes; i++)
		for (unsigned bulk = 0; bulk < 2; bulk++)
			if (find_lane(n->number, i, bulk) != NULL)
				break_lane(n->number, i, bulk);
}

/* Get how many bytes of p have reached the receiver's kernel. */
static uint64_t n_arrived(const struct parcel *p)
{
	uint64_t now = world.sim.now_us;

	if (p->due_us <= now)
		return p->len;
	if (p->due_us - now >= p->takes_us)
		return 0;
	return p->len - p->len * (p->due_us - now) / p->takes_us;
}

static void add_traffic(struct traffic *t, const struct lane *l, bool is_cut)
{
	if (l == NULL)
		return;
	t->n_queued += l->n_queued;
	if (l->lost_us != 0)
		t->lost_ago_ms = least(t->lost_ago_ms,
				       (world.sim.now_us - l->lost_us) / 1000);
	for (const struct parcel *p = l->first; p != NULL; p = p->next)
		t->n_undelivered += p->len - (is_cut ? 0 : n_arrived(p));
	t->is_stalled |= is_cut && l->first != NULL;
}

struct traffic net_traffic(void *node, const struct gossip_id *id)
{
	uint32_t self = ((const struct node *)node)->number,
		 other = number_of(id);
	struct traffic t = {.lost_ago_ms = UINT64_MAX};

	if (other == 0)
		return (struct traffic){0};
	for (unsigned bulk = 0; bulk < 2; bulk++) {
		const struct lane *in = find_lane(other, self, bulk);
		const struct lane *out = find_lane(self, other, bulk);

		add_traffic(&t, out, is_blocked(self, other, out));
		if (in != NULL && in->first != NULL &&
		    !is_blocked(other, self, in))
			t.n_arriving += n_arrived(in->first);
	}
	return t;
}

/* A packet of a former life is ignored once a newer life was heard. */
static bool is_taken(struct lane *l, const struct parcel *p, uint32_t to)
{
	struct gossip_id id = id_of(to);

	if (!gossip_id_equal(&id, &p->to))
		return false;
	if (gossip_id_equal(&l->from, &p->from) && p->boot < l->boot)
		return false;
	l->from = p->from;
	l->boot = p->boot;
	return true;
}

static void hand_over(struct node *n, uint32_t from, struct lane *l)
{
	struct parcel *p = l->first;

	l->first = p->next;
	if (l->first == NULL)
		l->last = &l->first;
	l->pause_ms = 0;
	n->n_messages++;
	n->n_bytes += p->len;
	if (is_taken(l, p, n->number)) {
		world.hash ^= XXH3_64bits(p->bytes, p->len) + from;
		world.now = n;
		swim_heard(sim_node(&world.sim, n->number)->swim, &p->from);
		ring_recv(n->ring, &p->from, p->bytes, p->len);
		node_turn(n);
		check_node(n);
		world.now = NULL;
	}
	free(p);
}

void net_deliver(uint32_t from, uint32_t to, bool bulk)
{
	struct lane *l = find_lane(from, to, bulk);
	struct node *n = &world.nodes[to];
	uint64_t now = world.sim.now_us;

	if (l->first == NULL || l->first->due_us > now)
		return; /* belongs to a lane that broke */
	if (is_blocked(from, to, l)) {
		if (l->stalled_us == 0)
			l->stalled_us = now;
		if (now - l->stalled_us > USER_US)
			break_lane(from, to, bulk);
		else
			post_lane(from, to, bulk, RTO_US / 2 + below(RTO_US));
		return;
	}
	l->stalled_us = 0;
	if (n->state == NODE_OFF)
		break_lane(from, to, bulk);
	else if (n->state == NODE_STOPPED)
		return; /* net_on_continue() delivers it */
	else
		while (l->first != NULL && l->first->due_us <= now &&
		       n->state == NODE_UP) {
			if (is_blocked(from, to, l)) {
				post_lane(from, to, bulk, 0);
				return;
			}
			hand_over(n, from, l);
		}
}

void net_on_continue(uint32_t node)
{
	for (uint32_t i = 1; i <= world.plan.n_nodes; i++)
		for (unsigned bulk = 0; bulk < 2; bulk++) {
			const struct lane *l = find_lane(i, node, bulk);

			if (l != NULL && l->first != NULL)
				post_lane(i, node, bulk, 0);
		}
}

/* The kernel closes the process's sockets. Most of what it had sent still
 * arrives, but not the backlog of a slow link. A host without power neither sends nor receives. */
void net_on_end(uint32_t node, enum end how)
{
	for (uint32_t i = 1; i <= world.plan.n_nodes; i++)
		for (unsigned bulk = 0; bulk < 2; bulk++) {
			const struct lane *to = find_lane(i, node, bulk);
			struct lane *from = find_lane(node, i, bulk);

			if ((one_in(2) || (bulk && world.bandwidth > 0)) &&
			    from != NULL)
				drop_lane(from);
			if (from != NULL)
				from->used_us = from->paused_us = 0;
			if (how != END_POWER && to != NULL &&
			    to->used_us != 0 &&
			    world.sim.now_us - to->used_us < IDLE_US)
				break_lane(i, node, bulk);
		}
	net_set();
}

void net_finish(void)
{
	struct lane *l, *next;

	HASH_ITER (hh, world.lanes, l, next) {
		HASH_DELETE(hh, world.lanes, l);
		drop_lane(l);
		free(l);
	}
}

/* ---- Heralds ---- */

struct herald {
	uint32_t from, boot;
	struct gossip_id id;
	uint8_t bytes[OBITUARY_MAX];
	size_t len;
	uint32_t to[RECIPIENTS], n_to;
	uint64_t began_us;
	uint32_t pause_ms;
	bool is_heard, once;
	unsigned n_users; /* datagrams on the way, and the herald itself */
};

/* Like fs/cluster/cluster.c: the leader comes first, then some live members. */
void net_entrust(struct node *n, const void *bytes, size_t len)
{
	uint32_t leader = 0;

	if (len > OBITUARY_MAX)
		broken("%s: an obituary of %zu bytes", n->name, len);
	memcpy(n->obituary.bytes, bytes, len);
	n->obituary.len = len;
	n->obituary.boot = sim_node(&world.sim, n->number)->boot;
	n->obituary.n_to = 0;
	if (n->ring != NULL && n->ring->log.status.has_leader)
		leader = number_of(&n->ring->log.status.leader);
	if (leader != 0 && leader != n->number)
		n->obituary.to[n->obituary.n_to++] = leader;
	for (uint32_t i = 1;
	     i <= world.plan.n_nodes && n->obituary.n_to < RECIPIENTS; i++)
		if (i != n->number && i != leader &&
		    sim_sees(&world.sim, n->number, i) <= MEMBER_SUSPECT)
			n->obituary.to[n->obituary.n_to++] = i;
}

void net_release(void *herald)
{
	struct herald *h = herald;

	if (--h->n_users == 0)
		free(h);
}

void net_herald(struct node *n, bool once)
{
	struct herald *h;

	if (n->obituary.len == 0)
		return;
	h = calloc(1, sizeof(*h));
	h->from = n->number;
	h->boot = n->obituary.boot;
	h->id = id_of(n->number);
	memcpy(h->bytes, n->obituary.bytes, n->obituary.len);
	h->len = n->obituary.len;
	memcpy(h->to, n->obituary.to, sizeof(h->to));
	h->n_to = n->obituary.n_to;
	h->began_us = world.sim.now_us;
	h->pause_ms = TELL_FIRST;
	h->once = once;
	h->n_users = 1;
	post((struct event){.kind = EVENT_TELL, .node = n->number, .data = h},
	     500 + below(5000));
}

void net_tell(struct event *e)
{
	struct herald *h = e->data;
	uint64_t now = world.sim.now_us;

	if (h->is_heard || now - h->began_us > TELL_MS * 1000u) {
		net_release(h);
		return;
	}
	for (uint32_t i = 0; i < h->n_to; i++) {
		if (net_is_cut(h->from, h->to[i]) || is_lost())
			continue;
		h->n_users++;
		post((struct event){.kind = EVENT_OBITUARY,
				    .node = h->to[i],
				    .data = h},
		     delay());
	}
	if (h->once) {
		net_release(h);
		return;
	}
	post(*e, h->pause_ms * 1000u);
	h->pause_ms *= h->pause_ms < TELL_LAST ? 2 : 1;
}

/* An obituary arrived. If the ring accepts it, the suspicion ends, too, and the
 * herald gets its receipt. */
void net_obituary(struct event *e)
{
	struct herald *h = e->data;
	struct node *n = &world.nodes[e->node];
	struct gossip_id id = id_of(h->from);

	if (n->state == NODE_UP && n->ring != NULL &&
	    ring_obituary(n->ring, node_ms(n), h->bytes, h->len) == 0) {
		say("%s is told that %u is dead", n->name, h->from);
		if (gossip_id_equal(&id, &h->id))
			sim_obituary(&world.sim, n->number, h->from, h->boot);
		if (!net_is_cut(n->number, h->from) && !is_lost())
			h->is_heard = true; /* a little too early */
		node_turn(n);
	}
	net_release(h);
}
