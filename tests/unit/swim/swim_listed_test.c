/* SPDX-License-Identifier: MIT */
/* The pings to the listed addresses (I15), among real SWIM members on a network
 * without delay and a virtual clock. Node i has the port i + 1, and the nodes are
 * sorted by id. */
#include "gossip/swim/swim.h"
#include "tests/unit/check.h"

#define N_NODES	 8
#define N_LISTED 3
#define STEP_US	 10000
#define SECOND	 1000000
#define VACANT	 100 /* this port and those above it belong to no node */
#define ALIAS	 50  /* a second port of one node */

struct node {
	struct swim *swim;
	struct swim_out out;
	bool is_down;
	bool has_list;
	unsigned n_pings; /* to whoever has the last listed address */
};

static struct facts_pool pool;
static struct node nodes[N_NODES];
static struct node *aliased; /* or NULL */
static struct gossip_addr listed[N_LISTED];
static bool is_complete;
static uint64_t now_us;

static struct node *node_at(uint16_t port)
{
	if (port == ALIAS)
		return aliased;
	return port <= N_NODES ? &nodes[port - 1] : NULL;
}

static bool is_shared_by(void *data, const struct gossip_id *id)
{
	(void)data;
	return node_at(id->b[0])->has_list;
}

static bool is_self(void *data, const struct gossip_addr *addr)
{
	return node_at(addr->port) == data;
}

static void deliver(struct node *from, const struct swim_send *send)
{
	struct node *to = node_at(send->to.port);
	struct swim_msg msg = {.from = swim_facts(from->swim)->addr,
			       .bytes = from->out.bytes + send->at,
			       .len = send->len,
			       .on_stream = send->on_stream};
	struct wire_packet packet;

	check_int(wire_decode(&packet, msg.bytes, msg.len), 0);
	from->n_pings += send->to.port == listed[N_LISTED - 1].port &&
			 send->kind == WIRE_PING &&
			 gossip_id_is_zero(&packet.header.subject);
	if (to != NULL && to != from && !to->is_down)
		swim_recv(to->swim, now_us, &msg, &to->out);
}

static void step(struct node *n)
{
	struct swim_list list = {.addrs = listed,
				 .n = N_LISTED,
				 .is_complete = is_complete,
				 .is_shared_by = is_shared_by,
				 .is_self = is_self,
				 .data = n};

	swim_tick(n->swim, now_us, &n->out);
	if (n->has_list && now_us % SECOND == 0)
		swim_watch(n->swim, now_us, &list, &n->out);
	for (size_t i = 0; i < n->out.n_sends; i++)
		deliver(n, &n->out.sends[i]);
	swim_out_clear(&n->out);
}

static unsigned count_silent(void)
{
	unsigned n_silent = 0;

	for (struct node *n = nodes; n < nodes + N_NODES; n++) {
		struct swim_stats stats;

		swim_stats(n->swim, &stats);
		n_silent += !n->is_down && stats.is_list_silent;
	}
	return n_silent;
}

/* Let time pass, and count the pings anew. Returns whether any node has found
 * the list silent at any moment. */
static bool run(unsigned seconds)
{
	uint64_t end_us = now_us + (uint64_t)seconds * SECOND;
	bool was_silent = false;

	for (struct node *n = nodes; n < nodes + N_NODES; n++)
		n->n_pings = 0;
	while (now_us < end_us) {
		now_us += STEP_US;
		for (struct node *n = nodes; n < nodes + N_NODES; n++)
			if (!n->is_down)
				step(n);
		was_silent |= count_silent() > 0;
	}
	return was_silent;
}

static void start(uint16_t first, uint16_t second, uint16_t last)
{
	listed[0].port = first;
	listed[1].port = second;
	listed[2].port = last;
	is_complete = true;
	aliased = NULL;
	for (uint8_t i = 0; i < N_NODES; i++) {
		struct swim_self self = {.id = {{i + 1}},
					 .boot = 1,
					 .addr = {.port = i + 1},
					 .name = "node"};

		nodes[i] = (struct node){
			.swim = swim_create(&swim_lan, &self, &pool, i + 1),
			.has_list = true};
	}
	for (struct node *n = nodes; n < nodes + N_NODES; n++) {
		for (struct node *m = nodes; m < nodes + N_NODES; m++)
			if (m != n)
				swim_know(n->swim, now_us, swim_facts(m->swim));
		swim_start(n->swim, now_us, &n->out);
	}
}

static void stop(void)
{
	for (struct node *n = nodes; n < nodes + N_NODES; n++) {
		swim_destroy(n->swim);
		swim_out_finish(&n->out);
	}
}

/* watchers has a character for each node: 'w' if it pings every second, and '-'
 * if it never does. */
static void check_watchers(const char *watchers)
{
	run(20);
	for (unsigned i = 0; i < N_NODES; i++)
		check(nodes[i].n_pings == (watchers[i] == 'w' ? 20 : 0),
		      "%s: node %u sent %u pings", watchers, i,
		      nodes[i].n_pings);
}

static void test_watchers(void)
{
	start(7, 8, VACANT);
	check_watchers("www-----");
	nodes[1].has_list = false;
	check_watchers("w-ww----");
	nodes[0].is_down = true;
	run(5);
	check_watchers("--www---");
	stop();
	ok("I15: three live members with the list ping a vacant address");
}

static void test_occupied(void)
{
	start(6, 7, 8);
	check_watchers("--------");
	stop();
	ok("I15: an address that a live member advertises gets no extra pings");
}

static void test_last_survivor(void)
{
	start(1, 2, 3);
	for (unsigned i = 0; i < N_NODES - 1; i++)
		nodes[i].is_down = true;
	run(10);
	check_watchers("-------w");
	stop();
	ok("I15: the last live member pings the listed addresses, although it "
	   "suspects no other member");
}

static void test_silent(void)
{
	start(7, 8, VACANT);
	nodes[6].is_down = true;
	check(!run(60), "silent although a listed member lives");
	nodes[7].is_down = true;
	run(20);
	check_int(count_silent(), N_NODES - 2);
	run(100);
	check_int(nodes[5].n_pings, 10);
	nodes[7].is_down = false;
	run(15);
	check_int(count_silent(), 0);
	stop();
	ok("I15: the join list is reported as silent only while all listed "
	   "members are down");
}

static void test_alias(void)
{
	start(VACANT, VACANT + 1, ALIAS);
	aliased = &nodes[7];
	check(!run(60), "silent although a member answers");
	aliased = NULL;
	run(15);
	check_int(count_silent(), N_NODES);
	check_int(nodes[0].n_pings, 15);
	aliased = &nodes[6];
	run(11);
	check_int(count_silent(), 0);
	swim_leave(aliased->swim, now_us, &aliased->out);
	run(15);
	check_int(count_silent(), N_NODES - 1);
	stop();
	ok("I15: a member that answers at a listed address counts, even if it "
	   "advertises another");
}

static void test_unresolved(void)
{
	start(VACANT, VACANT + 1, VACANT + 2);
	is_complete = false;
	check(!run(60), "silent although a name is not resolved");
	check_watchers("www-----");
	stop();
	ok("I15: a join list with an unresolved name is pinged, but never "
	   "reported as silent");
}

int main(void)
{
	facts_pool_init(&pool);
	test_watchers();
	test_occupied();
	test_last_survivor();
	test_silent();
	test_alias();
	test_unresolved();
	facts_pool_finish(&pool);
	return 0;
}
