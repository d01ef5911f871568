/* SPDX-License-Identifier: MIT */
/* sim detour N
 *
 * In a cluster of N nodes, cut the link between the leader and one other node,
 * in both directions or in one. Both still reach all other nodes. The node must
 * go on as before: its requests and its renewals reach the leader through other
 * nodes. This is tried with a node that only reads the log and with a voter.
 * For each cut a line on standard output has the ms that the node's first claim
 * took, and those of the slowest later one.
 *
 * Then nodes that are cut off in the same ways drain, and leave. A line has the
 * ms that each of the two took.
 *
 * The exit status is 1 if a claim failed or took longer than FIRST_MS or
 * NEXT_MS, if the node was not ready at any time, or if leaving took longer
 * than LEAVE_MS. */
#include <stdlib.h>
#include <string.h>

#include "tests/sim/node.h"

#define MS	 1000u
#define CLAIMS	 50
#define EACH_MS	 100
#define FIRST_MS 1300 /* to notice the silence, and to try both routes */
#define NEXT_MS	 50
#define LEAVE_MS 6000 /* a voter is replaced first */

enum cut {
	CUT_THERE = 1, /* from the node to the leader */
	CUT_BACK = 2
};

static unsigned last_number;

static void cut(const struct node *n, const struct node *leader, unsigned ways)
{
	world.cut[n->number][leader->number] = ways & CUT_THERE;
	world.cut[leader->number][n->number] = ways & CUT_BACK;
	net_set();
}

/* Run on, and check that n is ready, which needs a lease, all the time. */
static void watch(const struct node *n, uint64_t until_us)
{
	while (world.sim.now_us < until_us) {
		world_run(world.sim.now_us + MS);
		if (ring_health(n->ring) != RING_READY)
			broken("%s is cut off from the leader alone, and is "
			       "not ready",
			       n->name);
	}
}

static void run(struct node *n, unsigned ways, const char *what)
{
	struct node *leader = reach_leader();
	double first = 0, most = 0;

	cut(n, leader, ways);
	for (unsigned i = 0; i < CLAIMS; i++) {
		uint64_t next_us = world.sim.now_us + EACH_MS * MS;
		double ms = reach_claim(n, last_number++);

		if (i == 0)
			first = ms;
		else if (ms > most)
			most = ms;
		watch(n, next_us);
	}
	if (reach_leader() != leader)
		broken("another leads since a link was cut");
	printf("%s %s: %.1f %.1f\n", n->name, what, first, most);
	if (first > FIRST_MS || most > NEXT_MS)
		broken("claims take too long");
	cut(n, leader, 0);
	world_run(world.sim.now_us + 10000 * MS);
}

static struct node *find(bool is_voter)
{
	for (uint32_t i = 1; i <= world.plan.n_nodes; i++) {
		struct node *n = &world.nodes[i];

		if (n->ring != NULL && !n->ring->log.status.is_leader &&
		    n->ring->log.status.role ==
			    (is_voter ? RING_ROLE_VOTER : RING_ROLE_NONE))
			return n;
	}
	return NULL;
}

/* ---- Leaving ---- */

static bool is_drained(const struct node *n)
{
	return machine_node(n->ring->keys, n->ring->life.self)->n_vnodes == 0;
}

static bool has_left(const struct node *n)
{
	return n->has_left;
}

/* Give the ms until the wish of n is fulfilled. */
static double wait_for(const struct node *n,
		       bool (*is_done)(const struct node *))
{
	uint64_t begin_us = world.sim.now_us;

	while (!is_done(n)) {
		if (world.sim.now_us > begin_us + LEAVE_MS * MS)
			broken("%s is cut off from the leader alone, and "
			       "cannot leave",
			       n->name);
		world_run(world.sim.now_us + MS);
	}
	return (double)(world.sim.now_us - begin_us) / MS;
}

static void leave(struct node *n, unsigned ways, const char *what)
{
	cut(n, reach_leader(), ways);
	ring_drain(n->ring, node_ms(n), true);
	node_turn(n);
	double drained = wait_for(n, is_drained);

	n->is_leaving = true;
	ring_leave(n->ring, node_ms(n), false);
	node_turn(n);
	printf("%s drains and leaves, %s: %.1f %.1f\n", n->name, what, drained,
	       wait_for(n, has_left));
}

/* ---- All of them ---- */

static const struct {
	unsigned ways;
	const char *what;
} cuts[] = {
	{CUT_THERE | CUT_BACK, "cut both ways"},
	{CUT_THERE, "cut to the leader"},
	{CUT_BACK, "cut from the leader"},
};
#define N_CUTS (sizeof(cuts) / sizeof(cuts[0]))

int detour_main(uint64_t seed, int argc, char **argv)
{
	uint32_t n_nodes = argc == 2 ? (uint32_t)strtoul(argv[1], NULL, 10) : 0;

	if (n_nodes < 3 || n_nodes > NODES_MAX) {
		fputs("usage: sim detour N\n", stderr);
		return 64;
	}
	if (!nodes_make_dir())
		return 1;
	reach_begin(seed, n_nodes);
	for (int is_voter = 0; is_voter < 2; is_voter++) {
		struct node *n = find(is_voter);

		for (size_t i = 0; n != NULL && i < N_CUTS; i++)
			run(n, cuts[i].ways, cuts[i].what);
	}
	for (int is_voter = 0; is_voter < 2; is_voter++)
		for (size_t i = 0; i < N_CUTS; i++) {
			struct node *n = find(is_voter);

			if (n != NULL)
				leave(n, cuts[i].ways, cuts[i].what);
		}
	world_finish();
	return 0;
}
