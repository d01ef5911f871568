/* SPDX-License-Identifier: MIT */
/* Where keys go when their node keeps restarting. Node 1 is the one that does. */
#include "ring/machine/flapping.h"
#include "tests/unit/machine/machine_rig.h"

#define SECOND_US UINT64_C(1000000)

static void reboot(struct rig *g, int node)
{
	g->me[node].boot++;
	g->me[node].seq = g->me[node].floor = 1;
	struct machine_up life = up_of(g, node);

	life.level = RING_LEVEL;
	if (node > 1) /* These must not become the ring owner. */
		life.weight = 0;
	check_int(up(g, node, &life), 0);
}

static struct rig *begin(enum ring_claims claims, unsigned level)
{
	struct rig *g = rig_new(claims, 0);

	entry(g);
	machine_put_level(&g->e, level, machine_settings(g->k));
	check_int(apply(g), 0);
	reboot(g, 0);
	reboot(g, 1);
	name_of(g, 1, g->his);
	check_int(op(g, 0, RING_SUBMIT, g->his), 0);
	check_int(op(g, 0, RING_OFFER, g->his), 0);
	return g;
}

/* Get the node that is offered the key after five interrupted attempts. */
static uint32_t after_restarts(struct rig *g, uint64_t run_s)
{
	for (int i = 0; i < 5; i++) {
		check_int(op(g, 1, RING_TAKE, g->his), 0);
		g->wall += run_s * SECOND_US;
		reboot(g, 1);
		g->wall += 10 * SECOND_US; /* The reservation ends. */
		entry(g);
		check_int(apply(g), 0);
	}
	uint32_t holder = find(g, g->his)->holder;

	rig_free(g);
	return holder;
}

/* Get the node that is offered the key after a worker on its heir has returned it. */
static uint32_t after_return(struct rig *g)
{
	down(g, 1, RING_DEAD);
	check_int(op(g, 0, RING_TAKE, g->his), 0);
	reboot(g, 1);
	check_int(find(g, g->his)->state, RING_RELEASING);
	check_int(op(g, 0, RING_RETURN, g->his), 0);
	uint32_t holder = find(g, g->his)->holder;

	rig_free(g);
	return holder;
}

static void test_deadly_key(struct rig *g)
{
	for (uint32_t i = 0; i < machine_settings(g->k)->max_attempts; i++) {
		int holder = (int)find(g, g->his)->holder;

		check_int(op(g, holder, RING_TAKE, g->his), 0);
		down(g, holder, RING_DEAD);
		reboot(g, holder);
	}
	check_int(find(g, g->his)->state, RING_PARKED);
	rig_free(g);
	ok("a key that kills each of its nodes is parked");
}

static bool is_flapping(const struct rig *g, int node)
{
	return machine_node(g->k, (uint32_t)node)->is_flapping;
}

static void die_with_key(struct rig *g, uint64_t run_s)
{
	check_int(op(g, 1, RING_TAKE, g->his), 0);
	g->wall += run_s * SECOND_US;
	down(g, 1, RING_DEAD);
	reboot(g, 1);
}

/* Node 2 crashes once meanwhile, and node 3 once before. */
static void test_rare_deaths(struct rig *g)
{
	reboot(g, 2);
	reboot(g, 3);
	reboot(g, 3);
	die_with_key(g, 100);
	reboot(g, 2);
	die_with_key(g, 100);
	check(!is_flapping(g, 1), "two deaths may be a coincidence");
	die_with_key(g, 100);
	for (int i = 0; i < 4; i++)
		check_int(is_flapping(g, i), i == 1 || i == 2);
	check(!is_flapping(g, (int)find(g, g->his)->holder),
	      "the key has left");
	check(!flapping_has_recovered(g->k, 2, g->wall / 1000 + 59000),
	      "it has a minute to start");
	rig_free(g);
	ok("holes 38: after three deaths, a key goes to a node that stayed up");
}

static void test_long_run(struct rig *g)
{
	die_with_key(g, 100);
	die_with_key(g, 100);
	die_with_key(g, 3600);
	check_int(is_flapping(g, 1), false);
	rig_free(g);
	ok("a key is not moved if an hour of work has reset its failures");
}

static void test_own_failures(struct rig *g)
{
	for (int i = 0; i < 3; i++) {
		check_int(op(g, 1, RING_TAKE, g->his), 0);
		g->wall += 100 * SECOND_US;
		check_int(op(g, 1, RING_GIVE, g->his), 0);
	}
	die_with_key(g, 100);
	check_int(find(g, g->his)->attempts, 4);
	check_int(is_flapping(g, 1), false);
	rig_free(g);
	ok("a node is not blamed for the failures of a command");
}

int main(void)
{
	rig_attempts = 5;
	check_int(after_restarts(begin(RING_CLAIMS_ANY, RING_LEVEL), 5), 0);
	check_int(after_restarts(begin(RING_CLAIMS_OWNER, RING_LEVEL), 5), 0);
	ok("holes 38: a key leaves its node at the fifth crash in a row");
	check_int(after_restarts(begin(RING_CLAIMS_ANY, RING_LEVEL), 100), 1);
	check_int(after_restarts(begin(RING_CLAIMS_ANY, RING_LEVEL_1_4), 5), 1);
	ok("a key stays on a crashing node if it ran long between crashes, or "
	   "at feature level 6");
	check_int(after_return(begin(RING_CLAIMS_OWNER, RING_LEVEL)), 1);
	check_int(after_return(begin(RING_CLAIMS_OWNER, RING_LEVEL_1_4)), 0);
	ok("from level 7, a key that is returned during a handover goes to its "
	   "owner");
	test_rare_deaths(begin(RING_CLAIMS_OWNER, RING_LEVEL));
	test_long_run(begin(RING_CLAIMS_OWNER, RING_LEVEL));
	test_own_failures(begin(RING_CLAIMS_OWNER, RING_LEVEL));
	test_deadly_key(begin(RING_CLAIMS_OWNER, RING_LEVEL));
	return 0;
}
