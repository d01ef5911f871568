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

static void test_level_5(void)
{
	uint32_t q = begin(RING_LEVEL_1_3, "q");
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
	world_end("at feature level 5 a key is reserved for a few seconds");
}

static int act_with(uint32_t q, enum ring_op_type type, struct ring_args args)
{
	return ask(q,
		   (struct ring_op){.type = type, .name = "k", .args = args});
}

/* Like begin(), but the daemon that gives the key has a grace of a minute. */
static uint32_t begin_with_grace(const char *queue)
{
	uint32_t q = begin(RING_LEVEL, queue);

	check_int(act(q, RING_RETURN, "k"), 0);
	restart_with_grace(MINUTE_MS);
	step(q, RING_TAKE, RING_HELD);
	return q;
}

static void check_reserved_for(uint32_t q, uint64_t ms)
{
	snapshot();
	pass(ms - SECOND_MS);
	check(is_restarting(q), "it is still reserved");
	pass(2 * SECOND_MS);
	check_int(key(q, "k")->state, RING_OFFERED);
	check(!is_restarting(q), "it is free");
}

static void test_deadline(const char *queue)
{
	uint32_t q = begin_with_grace(queue);

	restart_with_grace(0);
	check_int(machine_n_restarting(w.k, key(q, "k")->from), 1);
	check_int(act_with(q, RING_TAKE,
			   (struct ring_args){.is_unsupervised = 1}),
		  -ENOENT);
	check_int(act(q, RING_PARK, "k"), -ENOENT);
	pass(20 * SECOND_MS);
	restart_with_grace(10 * MINUTE_MS);
	check_reserved_for(q, 40 * SECOND_MS);
	world_end("a key is reserved for the grace of the daemon that gave it");

	q = begin(RING_LEVEL, queue);
	restart_with_grace(MINUTE_MS);
	check_reserved_for(q, RING_RESERVE_MIN_MS);
	world_end("without a grace, a key is reserved for the time that a "
		  "command needs to stop");
}

static void test_unsupervised(const char *queue)
{
	uint32_t q = begin_with_grace(queue);

	check_int(act(q, RING_RETURN, "k"), 0);
	check_int(act_with(q, RING_TAKE,
			   (struct ring_args){.is_unsupervised = 1}),
		  0);
	snapshot();
	restart_with_grace(MINUTE_MS);
	check_int(key(q, "k")->state, RING_OFFERED);
	step(q, RING_TAKE, RING_HELD);
	check_int(act(q, RING_FINISH, "k"), 0);
	check_int(act(q, RING_CLAIM, "k"), 0);
	restart_with_grace(MINUTE_MS);
	check_int(key(q, "k")->state, RING_OFFERED);
	check(!is_restarting(q), "a claim is not reserved");
	world_end("plain takes and claims are offered at once");
}

static void test_dispatch(void)
{
	for (uint8_t is_plain = 0; is_plain <= 1; is_plain++) {
		world_begin(RING_LEVEL, RING_KEEP_S, 1);
		uint32_t q = make_queue("q");

		check_int(ask(q, (struct ring_op){.type = RING_DEMAND,
						  .token = 1,
						  .args.is_unsupervised =
							  is_plain}),
			  0);
		snapshot();
		check_int(submit(q, "k", 0), 0);
		check_int(key(q, "k")->state, RING_HELD);
		snapshot();
		restart();
		check_int(is_restarting(q), !is_plain);
		world_end(is_plain ? "an unsupervised key is not reserved"
				   : "a dispatched key is reserved");
	}
}

static void test_given_back(const char *queue)
{
	const struct ring_args implicit = {.is_implicit = 1};
	uint32_t q = begin_with_grace(queue);

	restart_with_grace(0);
	step(q, RING_TAKE, RING_HELD);
	check_int(act_with(q, RING_RETURN, implicit), 0);
	step(q, RING_TAKE, RING_HELD);
	check_int(ring_key_attempt(key(q, "k")), 1);
	check_int(act_with(q, RING_RETURN, implicit), 0);
	check_reserved_for(q, MINUTE_MS);
	world_end("a retake that is not confirmed leaves the key reserved");

	q = begin_with_grace(queue);
	restart_with_grace(MINUTE_MS);
	step(q, RING_TAKE, RING_HELD);
	check_int(act_with(q, RING_GIVE, implicit), 0);
	check_reserved_for(q, RING_RESERVE_MIN_MS);
	world_end("after a worker's death, a retaken key is reserved while its "
		  "command stops");

	q = begin_with_grace(queue);
	restart_with_grace(MINUTE_MS);
	step(q, RING_TAKE, RING_HELD);
	step(q, RING_RETURN, RING_OFFERED);
	step(q, RING_TAKE, RING_HELD);
	check_int(act_with(q, RING_RETURN, implicit), 0);
	check_int(key(q, "k")->state, RING_OFFERED);
	world_end("a reported result releases a retaken key, and the next "
		  "attempt is ordinary");
}

static void test_unrecorded(void)
{
	uint32_t q = begin(RING_LEVEL_1_3, NULL);

	begin_entry(0);
	machine_put_level(&w.entry, RING_LEVEL, machine_settings(w.k));
	commit();
	restart_with_grace(MINUTE_MS);
	check_reserved_for(q, MINUTE_MS);
	world_end("a key that was taken before level 6 counts as supervised");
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
	world_end("a cancelled key is parked when no worker has taken it back");

	q = begin(RING_LEVEL_1_2, queue);
	restart_with_grace(MINUTE_MS);
	step(q, RING_CANCEL, RING_PARKED);
	world_end("at feature level 4 a cancelled key is parked at once, as in "
		  "1.2.0");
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
	pass(MINUTE_MS + SECOND_MS);
	check_int(key(q, "k")->state, RING_BLOCKED);
	world_end("a dependency of the next run does not end the present one");
}

static void check_stopped(const char *name, const struct ring_attempt *want)
{
	struct ring_attempt events[RING_HISTORY_MAX];

	check_int(ring_key_history(key(RING_TOP, name), events), 1);
	check_int(events[0].outcome, RING_OUTCOME_STOPPED);
	check_int(events[0].number, 1);
	check_int(events[0].began_us, want->began_us);
	check_int(events[0].ended_us, want->ended_us);
	check_int(events[0].node, want->node);
}

static void test_claimed(void)
{
	world_begin(RING_LEVEL, RING_KEEP_S, 1);
	check_int(act(RING_TOP, RING_CLAIM, "other"), 0);
	check_int(act(RING_TOP, RING_CLAIM, "k"), 0);
	struct ring_attempt want = {.began_us = w.now_ms * 1000,
				    .node = key(RING_TOP, "k")->holder};

	restart();
	want.ended_us = w.now_ms * 1000;
	check(key(RING_TOP, "k")->extra == key(RING_TOP, "other")->extra,
	      "the history takes no memory");
	check_stopped("k", &want);
	snapshot();
	restart();
	check_stopped("k", &want);
	step(RING_TOP, RING_TAKE, RING_HELD);
	world_end("claimed keys keep their own history after a restart");
}

static void run(uint64_t seed)
{
	(void)seed;
	test_level_5();
	test_deadline("q");
	test_deadline(NULL);
	test_unsupervised("q");
	test_unsupervised(NULL);
	test_dispatch();
	test_given_back("q");
	test_given_back(NULL);
	test_unrecorded();
	test_cancel("q");
	test_cancel(NULL);
	test_next_run();
	test_claimed();
}

int main(void)
{
	return scratch_run(run, 0);
}
