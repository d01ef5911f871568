/* SPDX-License-Identifier: MIT */
/* For tests of the state machine with three nodes and the queue q, at a given feature
 * level. */
#ifndef TESTS_UNIT_MACHINE_QUEUE_RIG_H
#define TESTS_UNIT_MACHINE_QUEUE_RIG_H

#include "tests/unit/machine/machine_rig.h"

static struct rig *g;
static uint32_t q;

static inline struct ring_key *key(const char *name)
{
	return machine_find_in(g->k, q, name, strlen(name));
}

static inline void run(int node, struct ring_op o)
{
	o.name = o.name != NULL ? o.name : "";
	o.args.queue = q;
	o.args.is_complete = o.type == RING_SUBMIT;
	o.as_owner = true;
	if (machine_op_is(o.type, OP_KEY) && key(o.name) != NULL)
		o.id = key(o.name)->id;
	check_int(ask_all(g, &g->me[node], &o, 1), 0);
	g->me[node].floor = ++g->me[node].seq;
}

static inline void act(int node, enum ring_op_type type, const char *name)
{
	run(node, (struct ring_op){.type = type, .name = name});
	check_int(g->answer.rc, 0);
}

static inline void want(int node)
{
	run(node, (struct ring_op){.type = RING_DEMAND, .token = 1});
}

static inline void pass(uint64_t ms)
{
	g->wall += ms * 1000;
	entry(g);
	check_int(apply(g), 0);
}

static inline void begin(unsigned level, uint64_t attempts)
{
	g = rig_new(RING_CLAIMS_ANY, 3);
	g->quiet = true;
	q = RING_TOP;
	entry(g);
	machine_put_level(&g->e, level, machine_settings(g->k));
	check_int(apply(g), 0);
	act(0, RING_MAKE_QUEUE, "q");
	q = (uint32_t)g->answer.id;
	run(0, (struct ring_op){.type = RING_SET_POLICY,
				.id = RING_POLICY_ATTEMPTS,
				.token = attempts});
}

static inline void end(const char *what)
{
	rig_free(g);
	ok("%s", what);
}

/* Start a key on node, ahead of those that wait. */
static inline void start(int node, const char *name)
{
	static int16_t priority;

	if (key(name) == NULL)
		act(0, RING_SUBMIT, name);
	run(0, (struct ring_op){.type = RING_SET,
				.name = name,
				.args = {.sets = RING_SETS_PRIORITY,
					 .priority = ++priority}});
	pass(61000);
	want(node);
	check_int(key(name)->holder, node);
	if (key(name)->flags & RING_FLAG_UNBEGUN)
		act(node, RING_BEGIN, name);
}

/* Each letter of names is a key that fails once on node. */
static inline void fail_on(int node, const char *names)
{
	for (; *names != '\0'; names++) {
		const char name[] = {*names, '\0'};

		start(node, name);
		act(node, RING_GIVE, name);
	}
}

static inline void succeed_on(int node, const char *name)
{
	start(node, name);
	act(node, RING_FINISH, name);
}

static inline size_t n_barred(void)
{
	return machine_bars(g->k, q, 0, NULL, 0);
}

#endif
