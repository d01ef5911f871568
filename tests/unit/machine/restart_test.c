/* SPDX-License-Identifier: MIT */
/* Keys whose commands may have survived a restart of their daemon. */
#include "tests/unit/machine/memory_rig.h"

static bool is_restarting(uint32_t q)
{
	return machine_is_restarting(w.k, key(q, "k"), w.now_ms);
}

static void step(uint32_t q, enum ring_op_type type, enum ring_state state)
{
	check_int(act(q, type, "k"), 0);
	check_int(key(q, "k")->state, state);
	snapshot();
}

/* Run the key "k" in a new queue, or at the top level if queue is NULL. */
static uint32_t begin(unsigned level, const char *queue)
{
	world_begin(level, RING_KEEP_S, 1);
	uint32_t q = queue != NULL ? make_queue(queue) : RING_TOP;

	check_int(submit(q, "older", 0), 0);
	check_int(submit(q, "k", 0), 0);
	step(q, RING_TAKE, RING_HELD);
	return q;
}

static void test_reservation(void)
{
	uint32_t q = begin(RING_LEVEL, "q");
	uint32_t node = key(q, "k")->holder;

	check_int(submit(RING_TOP, "k", 0), 0);
	step(RING_TOP, RING_TAKE, RING_HELD);
	restart_with_grace(MINUTE_MS);
	check(is_restarting(q) && is_restarting(RING_TOP), "both are reserved");
	check_int(machine_n_restarting(w.k, node), 1);
	check_int(machine_n_restarting(w.k, node + 1), 0);
	pass(7 * SECOND_MS);
	check(!is_restarting(q) && !is_restarting(RING_TOP), "both are free");
	check_int(machine_n_restarting(w.k, node), 0);
	step(RING_TOP, RING_TAKE, RING_HELD);
	restart();
	check(!is_restarting(RING_TOP), "the top level needs a grace");
	world_end("a key is reserved for its command for a few seconds");
}

static void test_cancel(const char *queue)
{
	uint32_t q = begin(RING_LEVEL, queue);

	restart_with_grace(MINUTE_MS);
	step(q, RING_CANCEL, RING_DELAYED);
	check_int(act(q, RING_RETRY, "k"), -ENOENT);
	step(q, RING_TAKE, RING_RELEASING);
	restart_with_grace(MINUTE_MS);
	step(q, RING_TAKE, RING_RELEASING);
	step(q, RING_LET, RING_PARKED);
	world_end("a cancelled key is parked only when its command has ended");

	q = begin(RING_LEVEL, queue);
	restart_with_grace(MINUTE_MS);
	pass(3 * SECOND_MS);
	step(q, RING_CANCEL, RING_DELAYED);
	pass(2 * SECOND_MS);
	check(is_restarting(q), "it is still reserved");
	pass(2 * SECOND_MS);
	check_int(key(q, "k")->state, RING_PARKED);
	step(q, RING_RETRY, RING_OFFERED);
	world_end("or when no worker has taken it back");

	q = begin(RING_LEVEL_1_2, queue);
	restart_with_grace(MINUTE_MS);
	step(q, RING_CANCEL, RING_PARKED);
	world_end("at feature level 4 it is parked at once, as in 1.2.0");
}

static void test_next_run(void)
{
	uint32_t q = begin(RING_LEVEL, "q");
	struct ring_args args = after("older");

	args.is_again = 1;
	check_int(submit_with(q, "k", 0, args), 0);
	restart_with_grace(MINUTE_MS);
	step(q, RING_TAKE, RING_HELD);
	restart_with_grace(MINUTE_MS);
	pass(7 * SECOND_MS);
	check_int(key(q, "k")->state, RING_BLOCKED);
	world_end("a dependency of the next run does not end the present one");
}

static void run(uint64_t seed)
{
	(void)seed;
	test_reservation();
	test_cancel("q");
	test_cancel(NULL);
	test_next_run();
}

int main(void)
{
	return scratch_run(run, 0);
}
