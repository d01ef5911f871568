/* SPDX-License-Identifier: MIT */
/* The version of its values that a node's commits name. */
#include "tests/unit/machine/memory_rig.h"

/* The operation itself is refused, like a barrier. */
static int name(uint64_t life, uint64_t number)
{
	return ask(RING_TOP, (struct ring_op){.type = RING_FINISH,
					      .name = "none",
					      .args.values = {life, number}});
}

static void check_recorded(uint64_t life, uint64_t number)
{
	const struct ring_node *n =
		machine_node(w.k, machine_find_node(w.k, &w.me.id));

	check_int(n->values.life, life);
	check_int(n->values.number, number);
}

static void test_newest(void)
{
	world_begin(RING_VALUES_LEVEL, RING_KEEP_S, 16);
	check_int(name(5, 7), -ENOENT);
	check_recorded(5, 7);
	name(5, 6);
	name(4, 9);
	name(0, 0);
	check_recorded(5, 7);
	snapshot();
	restart();
	check_recorded(5, 7);
	name(6, 1);
	check_recorded(6, 1);
	world_end("the newest version stays, also in a snapshot and a restart");
}

static void test_old_level(void)
{
	world_begin(RING_VALUES_LEVEL - 1, RING_KEEP_S, 16);
	check_int(name(5, 7), -EPROTONOSUPPORT);
	check_recorded(0, 0);
	world_end("no version is recorded at feature level 11");
}

static void run(uint64_t seed)
{
	(void)seed;
	test_newest();
	test_old_level();
}

int main(void)
{
	return scratch_run(run, 0);
}
