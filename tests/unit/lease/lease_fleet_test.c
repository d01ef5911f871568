/* SPDX-License-Identifier: MIT */
/* The leases of many nodes, in virtual time, where every message takes a
 * millisecond. What one node sends and receives must not grow with the number
 * of nodes. A death must not cost another node its lease. And machines that die
 * together must cause one entry only.
 *
 * lease_fleet_test [NODES]...: 5, 50 and 200 by default. */
#include <string.h>

#include "gossip/base/mem.h"
#include "ring/lease/lease.h"
#include "tests/unit/check.h"

enum {
	LEASE = 1500,
	VOTERS = 5,
	DELAY = 1,
	RACK = 40,
};

struct node {
	struct lease *l; /* NULL: dead */
	struct lease_out out;
	struct lease_life life;
	unsigned long n_messages, n_bytes; /* sent and received */
	unsigned n_changes;
	bool lags; /* it applies no entry */
	uint8_t obituary[64];
	size_t obituary_len;
};

struct msg {
	unsigned from, to;
	uint64_t at_ms;
	size_t len;
	uint8_t *bytes;
};

static struct node *nodes;
static unsigned n_nodes, n_downs, n_entries, leader;
static struct lease_down downs[4096];
static struct lease_voter voters[VOTERS];
static struct msg *msgs; /* in order, from first_msg on */
static size_t n_msgs, cap_msgs, first_msg;
static uint64_t now, index_;

/* Ids must look random, as real ones do; their last bytes contain the
 * number. */
static unsigned number_of(const struct gossip_id *id)
{
	return id->b[14] * 256u + id->b[15];
}

static void post(unsigned from, const struct lease_send *s,
		 const uint8_t *bytes)
{
	struct msg m = {from, number_of(&s->to), now + DELAY, s->len,
			memcpy(xmalloc(s->len), bytes + s->at, s->len)};

	if (n_msgs == cap_msgs) {
		cap_msgs = cap_msgs > 0 ? 2 * cap_msgs : 1024;
		msgs = xrealloc(msgs, cap_msgs * sizeof(*msgs));
	}
	msgs[n_msgs++] = m;
	nodes[from].n_messages++;
	nodes[from].n_bytes += m.len;
	nodes[m.to].n_messages++;
	nodes[m.to].n_bytes += m.len;
}

static void collect(unsigned i)
{
	struct node *n = &nodes[i];
	struct lease_out *out = &n->out;

	for (size_t j = 0; j < out->n_sends; j++)
		post(i, &out->sends[j], out->bytes.base);
	for (size_t j = 0; j < out->n_downs; j++)
		downs[n_downs++] = out->downs[j];
	if (out->obituary.len > 0) {
		n->obituary_len = out->obituary.len;
		memcpy(n->obituary, out->obituary.base, out->obituary.len);
	}
	n_entries += out->n_downs > 0;
	n->n_changes += out->is_changed;
	lease_out_clear(out);
}

static void deliver(void)
{
	for (; first_msg < n_msgs && msgs[first_msg].at_ms <= now;
	     first_msg++) {
		struct msg m = msgs[first_msg];
		struct lease_msg in = {&nodes[m.from].life.id, m.bytes, m.len};

		if (nodes[m.to].l != NULL) {
			check_int(lease_recv(nodes[m.to].l, now, &in,
					     &nodes[m.to].out),
				  0);
			collect(m.to);
		}
		free(m.bytes);
	}
	if (first_msg < n_msgs)
		return;
	first_msg = n_msgs = 0;
}

static void play(uint64_t ms)
{
	for (uint64_t end = now + ms; now < end; deliver()) {
		now++;
		for (unsigned i = 0; i < n_nodes; i++)
			if (nodes[i].l != NULL && now >= nodes[i].out.wake_ms) {
				lease_tick(nodes[i].l, now, &nodes[i].out);
				collect(i);
			}
	}
}

static void set_raft(uint64_t term)
{
	for (unsigned i = 0; i < n_nodes; i++) {
		struct lease_raft r = {.term = term,
				       .durable_term = term,
				       .server = 100 + i,
				       .applied = index_,
				       .is_leader = i == leader,
				       .is_ready = i == leader,
				       .leader = nodes[leader].life.id,
				       .voters = voters,
				       .n_voters = VOTERS};

		if (nodes[i].l == NULL || nodes[i].lags)
			continue;
		lease_set_raft(nodes[i].l, now, &r);
		lease_tick(nodes[i].l, now, &nodes[i].out);
		collect(i);
	}
}

/* Apply everywhere that these nodes are down. */
static void apply_downs(void)
{
	index_++;
	for (unsigned i = 0; i < n_nodes; i++)
		for (unsigned j = 0; j < n_downs; j++)
			if (nodes[i].l != NULL && !nodes[i].lags)
				lease_on_down(nodes[i].l, now, &downs[j].id,
					      &nodes[i].out);
	set_raft(1);
}

static void begin(unsigned n)
{
	uint64_t rng = n;

	n_nodes = n;
	nodes = xcalloc(n, sizeof(*nodes));
	now = 100000;
	leader = n_downs = n_entries = 0;
	for (unsigned i = 0; i < n; i++) {
		struct lease_life *life = &nodes[i].life;

		*life = (struct lease_life){.boot = 1, .epoch = i + 1};
		for (unsigned j = 0; j < 14; j++)
			life->id.b[j] = (uint8_t)check_random(&rng);
		life->id.b[14] = (uint8_t)(i / 256);
		life->id.b[15] = (uint8_t)i;
		if (i < VOTERS)
			voters[i] = (struct lease_voter){life->id, 100 + i};
		const struct lease_config config = {.id = life->id, .boot = 1};

		nodes[i].l = lease_create(&config);
		lease_set_duration(nodes[i].l, LEASE);
	}
	index_ = n;
	for (unsigned i = 0; i < n; i++)
		for (unsigned j = 0; j < n; j++)
			lease_on_up(nodes[i].l, now, &nodes[j].life,
				    &nodes[i].out);
	set_raft(1);
	play(2 * LEASE);
}

static void end(void)
{
	for (; first_msg < n_msgs; first_msg++)
		free(msgs[first_msg].bytes);
	first_msg = n_msgs = 0;
	for (unsigned i = 0; i < n_nodes; i++) {
		lease_destroy(nodes[i].l);
		lease_out_finish(&nodes[i].out);
	}
	free(nodes);
}

static void kill_node(unsigned i)
{
	lease_destroy(nodes[i].l);
	nodes[i].l = NULL;
}

static void no_changes(void)
{
	for (unsigned i = 0; i < n_nodes; i++)
		nodes[i].n_changes = 0;
}

/* All that live have a lease, and never were without one. */
static void all_held(void)
{
	for (unsigned i = 0; i < n_nodes; i++)
		if (nodes[i].l != NULL)
			check(lease_is_held(nodes[i].l, now) &&
				      nodes[i].n_changes == 0,
			      "node %u of %u", i, n_nodes);
}

static void idle(void)
{
	unsigned long most = 0, bytes = 0;

	for (unsigned i = 0; i < n_nodes; i++)
		nodes[i].n_messages = nodes[i].n_bytes = 0;
	no_changes();
	play(10000);
	all_held();
	for (unsigned i = 0; i < n_nodes; i++) {
		most = nodes[i].n_messages > most ? nodes[i].n_messages : most;
		bytes = nodes[i].n_bytes > bytes ? nodes[i].n_bytes : bytes;
	}
	/* 8 nodes renew through it, and 4 other voters confirm: each sends a
	 * request and gets an answer, a little more than four times per
	 * lease. */
	check(most <= 2 * (8 + 4 + 1) * 28, "%lu messages", most);
	check(bytes <= most * 100, "%lu bytes", bytes);
	ok("%u nodes: the leader has %lu messages a second, %lu bytes; others "
	   "at most %lu, %lu",
	   n_nodes, nodes[leader].n_messages / 10, nodes[leader].n_bytes / 10,
	   most / 10, bytes / 10);
}

/* The node with the most messages, except the leader and the voters. */
static unsigned busiest(void)
{
	unsigned best = VOTERS;

	for (unsigned i = VOTERS; i < n_nodes; i++)
		if (nodes[i].n_messages > nodes[best].n_messages)
			best = i;
	return best;
}

/* Every third node lags, and so does the busiest relay, while a node leaves. */
static void some_lag(void)
{
	const unsigned leaver = n_nodes - 1;

	no_changes();
	for (unsigned i = 1; i < leaver; i++)
		nodes[i].lags =
			i % 3 == 0 || (n_nodes > VOTERS && i == busiest());
	kill_node(leaver);
	downs[0].id = nodes[leaver].life.id;
	n_downs = 1;
	apply_downs();
	play(5 * LEASE);
	all_held();
	for (unsigned i = 0; i < n_nodes; i++)
		nodes[i].lags = false;
	apply_downs();
	n_downs = 0;
	play(LEASE);
	ok("holes 1: %u nodes: those that lag keep their leases when another "
	   "one goes down",
	   n_nodes);
}

static void parent_dies(void)
{
	unsigned dead = busiest();

	no_changes();
	kill_node(dead);
	play(2 * LEASE); /* SWIM takes its time */
	for (unsigned i = 0; i < n_nodes; i++)
		if (nodes[i].l != NULL)
			lease_on_swim(nodes[i].l, now, &nodes[dead].life.id,
				      true, &nodes[i].out);
	play(LEASE);
	all_held();
	check_int(n_downs, 1);
	apply_downs();
	play(LEASE);
	all_held();
	ok("%u nodes: when a node dies through which others renew, they keep "
	   "their leases",
	   n_nodes);
}

static void rack_dies(void)
{
	unsigned first = n_nodes - RACK;

	n_downs = n_entries = 0;
	no_changes();
	for (unsigned i = first; i < n_nodes; i++)
		kill_node(i);
	play(LEASE);
	for (unsigned i = first; i < n_nodes; i++) {
		lease_on_swim(nodes[leader].l, now, &nodes[i].life.id, true,
			      &nodes[leader].out);
		collect(leader);
		play(15);
	}
	play(LEASE);
	check_int(n_downs, RACK);
	check_int(n_entries, 1);
	apply_downs();
	play(LEASE);
	all_held();
	ok("%u nodes: when %u lose power together, it takes one entry", n_nodes,
	   RACK);
}

static void leader_changes(void)
{
	no_changes();
	leader = 1;
	set_raft(2);
	play(2 * LEASE);
	all_held();
	ok("%u nodes: when the leader changes, all keep their leases", n_nodes);
}

static void fleet(unsigned n)
{
	begin(n);
	idle();
	if (n > 2 * RACK) {
		parent_dies();
		rack_dies();
	}
	leader_changes();
	end();
	begin(n);
	some_lag();
	idle();
	end();
}

int main(int argc, char **argv)
{
	static const unsigned sizes[] = {5, 50, 200};

	for (int i = 1; i < argc; i++)
		fleet((unsigned)atoi(argv[i]));
	for (unsigned i = 0; argc == 1 && i < 3; i++)
		fleet(sizes[i]);
	free(msgs);
	return 0;
}
