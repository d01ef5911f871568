/* SPDX-License-Identifier: MIT */
/* The pace at which a snapshot is collected, in virtual time. */
#include "tests/unit/log/group_rig.h"

static void body(uint64_t seed)
{
	struct rig_node *node = &rig.node[0];

	rig_begin(seed);
	rig_make(1);
	for (uint64_t id = 1; node->m.n_slices == 0; id++) {
		check(id < 100000, "no snapshot takes several slices");
		rig_propose(0, id, 1 + rig_random(65536));
		rig_turn();
	}
	node->m.n_slices = 100;
	rig_run(40);
	check_int(node->m.n_slices, 90);
	check(group_due_ms(node->g) > rig.now_ms, "the loop does not sleep");
	group_tick(node->g, rig.now_ms);
	check_int(node->m.n_slices, 90);
	ok("holes 31: the loop sleeps between the slices of a snapshot");
	rig_end();
}

int main(int argc, char **argv)
{
	return scratch_run(body, check_seed(argc, argv));
}
