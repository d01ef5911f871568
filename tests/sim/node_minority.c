/* SPDX-License-Identifier: MIT */
#include "tests/sim/node_minority.h"

#include <stdio.h>
#include <string.h>

#define MS	   UINT64_C(1000)
#define SECOND	   (1000 * MS)
#define FOREVER_US (86400 * SECOND)
#define CHOOSE_US  (90 * SECOND)
#define RARE_US	   (65 * SECOND)

enum fault {
	FAULT_NONE,
	FAULT_HANG,
	FAULT_FULL,
	FAULT_CUT,
	FAULT_CRASH,
	FAULT_RARE_CRASH, /* too rare to be a loop; only if it is selected */
	N_FAULTS
};

static const char *const names[N_FAULTS] = {[FAULT_HANG] = "hang",
					    [FAULT_FULL] = "full",
					    [FAULT_CUT] = "cut",
					    [FAULT_CRASH] = "crash",
					    [FAULT_RARE_CRASH] = "rare-crash"};

static enum fault selected;

static struct victim {
	enum fault fault;
	enum end end;		 /* of each run in a crash loop */
	uint64_t up_us, down_us; /* the phases of that loop */
	uint64_t due_us;	 /* when the current phase ends */
} victims[NODES_MAX + 1];

bool minority_select(const char *name)
{
	for (enum fault f = FAULT_HANG; name != NULL && f < N_FAULTS; f++)
		if (strcmp(name, names[f]) == 0)
			selected = f;
	return selected != FAULT_NONE;
}

bool minority_has(const struct node *n)
{
	return victims[n->number].fault != FAULT_NONE;
}

uint64_t minority_min_us(void)
{
	return selected == FAULT_RARE_CRASH ? 7 * RARE_US : 0;
}

/* ---- Choosing the nodes ---- */

/* A voter whose node has lost its log does not count. */
static bool has_majority(const struct log *log)
{
	size_t n_healthy = 0;

	for (size_t i = 0; i < log->n_voters; i++) {
		const struct node *n =
			&world.nodes[number_of(&log->voters[i].id)];

		n_healthy += n->group != NULL && !minority_has(n) &&
			     group_server_id(n->group) == log->voters[i].server;
	}
	return 2 * n_healthy > log->n_voters;
}

/* Any node's configuration may be the one that prevails, and the cluster may
 * still grow to five voters. */
static bool is_survivable(void)
{
	unsigned n_healthy = 0;

	for (uint32_t i = 1; i <= world.plan.n_nodes; i++) {
		const struct node *n = &world.nodes[i];

		if (n->ring == NULL || n->is_leaving ||
		    !has_majority(&n->ring->log))
			return false;
		n_healthy += !minority_has(n);
	}
	return n_healthy >= (world.plan.n_nodes < 5 ? 2 : 3);
}

/* Choose as many victims as possible. Returns whether there are any. */
static bool choose(void)
{
	uint32_t n_nodes = world.plan.n_nodes, first = below(n_nodes);
	bool has_any = false;

	for (uint32_t i = 0; i < n_nodes; i++) {
		struct victim *v = &victims[1 + (first + i) % n_nodes];

		v->fault = selected != FAULT_NONE
				   ? selected
				   : FAULT_HANG + below(FAULT_CRASH);
		if (is_survivable())
			has_any = true;
		else
			v->fault = FAULT_NONE;
	}
	return has_any;
}

/* ---- Breaking them ---- */

/* Cut one direction of all links of a node, or of about half of them. */
static void cut_one_way(uint32_t node)
{
	bool is_outbound = one_in(2), is_total = one_in(2);

	for (uint32_t i = 1; i <= world.plan.n_nodes; i++)
		if (i != node && (is_total || one_in(2)))
			world.cut[is_outbound ? node : i]
				 [is_outbound ? i : node] = true;
}

static void plan_crashes(struct victim *v)
{
	v->end = END_KILL + below(END_POWER - END_KILL + 1);
	v->up_us = 200 * MS + below(one_in(3) ? 2 * SECOND : 12 * SECOND);
	v->down_us = 100 * MS + below(one_in(3) ? SECOND : 8 * SECOND);
	if (v->fault == FAULT_RARE_CRASH)
		v->up_us += RARE_US;
	printf(" (end %d, up %.1f s, down %.1f s)", (int)v->end,
	       (double)v->up_us / SECOND, (double)v->down_us / SECOND);
}

static void break_node(struct node *n, struct victim *v)
{
	printf(" %s %s", n->name, names[v->fault]);
	if (v->fault == FAULT_HANG)
		n->disk_hangs[0] = n->disk_hangs[1] = FOREVER_US;
	else if (v->fault == FAULT_CUT)
		cut_one_way(n->number);
	else if (v->fault >= FAULT_CRASH)
		plan_crashes(v);
}

/* No time passes, unless the voters are being changed. */
void minority_begin(void)
{
	uint64_t until_us = world.sim.now_us + CHOOSE_US;

	for (faults_heal(); !choose(); faults_heal()) {
		if (world.sim.now_us > until_us)
			broken("the cluster never tolerates a failure again");
		world_run(world.sim.now_us + 100 * MS);
	}
	printf("# claims %s; broken for good:",
	       world.plan.settings.claims == RING_CLAIMS_ANY ? "any" : "owner");
	for (uint32_t i = 1; i <= world.plan.n_nodes; i++)
		if (victims[i].fault != FAULT_NONE)
			break_node(&world.nodes[i], &victims[i]);
	putchar('\n');
}

static void crash_or_restart(struct node *n, struct victim *v)
{
	if (n->state == NODE_OFF)
		node_start(n);
	else
		node_end(n, v->end);
	v->due_us = world.sim.now_us +
		    (n->state == NODE_OFF ? v->down_us : v->up_us);
}

void minority_run(void)
{
	for (uint32_t i = 1; i <= world.plan.n_nodes; i++) {
		struct victim *v = &victims[i];

		world.nodes[i].files.is_full |= v->fault == FAULT_FULL;
		if (world.planted == PLANTED_LAGGING &&
		    world.nodes[i].group != NULL)
			group_forget_lag(world.nodes[i].group);
		if (v->fault >= FAULT_CRASH && world.sim.now_us >= v->due_us)
			crash_or_restart(&world.nodes[i], v);
	}
}
