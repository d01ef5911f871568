/* SPDX-License-Identifier: MIT */
/* The policy of the top level, and what keys record about heartbeats and their age. */
#include "tests/unit/machine/memory_rig.h"

static void test_top_level(void)
{
	world_begin(RING_LEVEL, RING_KEEP_S, 1);
	check_int(set_policy(RING_TOP, RING_POLICY_ATTEMPTS, 0), 0);
	check_int(set_policy(RING_TOP, RING_POLICY_BACKOFF, ring_pair(7, 7)),
		  0);
	check_int(set_policy(RING_TOP, RING_POLICY_KEEP, 10), 0);
	snapshot();
	check_int(submit(RING_TOP, "k", 0), 0);
	for (int i = 0; i < 10; i++)
		fail(RING_TOP, "k", RING_GIVE);
	check_int(key(RING_TOP, "k")->backoff_ms, 7);
	succeed(RING_TOP, "k");
	pass(9 * SECOND_MS);
	check(key(RING_TOP, "k") != NULL, "it is remembered");
	pass(2 * SECOND_MS);
	check(key(RING_TOP, "k") == NULL, "it is forgotten");
	const struct ring_queue *q = queue(make_queue("q"));

	check_int(q->policy[RING_POLICY_ATTEMPTS], 5);
	check_int(q->policy[RING_POLICY_KEEP], RING_KEEP_S);
	check(q->evicts, "its keep is not explicit");
	world_end("the top level follows its policy, and queues do not inherit "
		  "it");
}

static void test_refusals(void)
{
	world_begin(RING_LEVEL, RING_KEEP_S, 1);
	check_int(set_policy(RING_TOP, RING_POLICY_PAUSED, 1), -ENOENT);
	check_int(set_policy(RING_TOP, RING_POLICY_ATTEMPTS, 65536), -EINVAL);
	w.uid = 1000;
	check_int(set_policy(RING_TOP, RING_POLICY_ATTEMPTS, 1), -EPERM);
	world_end("other fields, invalid values and other users are refused");

	world_begin(RING_TOP_POLICY_LEVEL - 1, RING_KEEP_S, 1);
	check_int(set_policy(RING_TOP, RING_POLICY_ATTEMPTS, 1), -ENOENT);
	check_int(set_policy(RING_TOP, RING_POLICY_PATIENCE, 1), 0);
	check_int(set_policy(make_queue("q"), RING_POLICY_HEARTBEAT, 1),
		  -EINVAL);
	world_end("at feature level 8, the top level has only a patience");
}

static void test_totals(unsigned level)
{
	bool has_totals = level >= RING_TOP_TOTALS_LEVEL;

	world_begin(level, RING_KEEP_S, 1);
	check_int(submit(RING_TOP, "job", 0), 0);
	fail(RING_TOP, "job", RING_GIVE);
	succeed(RING_TOP, "job");
	check_int(act(RING_TOP, RING_CLAIM, "claim"), 0);
	check_int(act(RING_TOP, RING_FINISH, "claim"), 0);
	snapshot();
	const struct ring_queue *top = machine_queue_id(w.twin, RING_TOP);

	check_int(ring_queue_n_succeeded(top), 1 + has_totals);
	check_int(top->n_failed, has_totals);
	check_int(top->last_done_us != 0, has_totals);
	world_end(has_totals ? "the top level stores the totals of a queue"
			     : "at level 8, it counts only workers' successes");
}

static uint32_t begin(const char *name)
{
	world_begin(RING_LEVEL, RING_KEEP_S, 1);
	return name != NULL ? make_queue(name) : RING_TOP;
}

static void step(uint32_t q, enum ring_op_type type, struct ring_args args)
{
	check_int(
		ask(q,
		    (struct ring_op){.type = type, .name = "k", .args = args}),
		0);
	snapshot();
}

static uint64_t heartbeat_ms(uint32_t q)
{
	return ring_rare(key(q, "k")->extra)->heartbeat_ms;
}

static void test_heartbeat(const char *name)
{
	uint32_t q = begin(name);

	check_int(set_policy(q, RING_POLICY_HEARTBEAT, 100), 0);
	check_int(act(q, RING_CLAIM, "k"), 0);
	check_int(set_policy(q, RING_POLICY_HEARTBEAT, 200), 0);
	check_int(heartbeat_ms(q), 100);
	check_int(act(q, RING_RETURN, "k"), 0);
	step(q, RING_TAKE, (struct ring_args){.is_unsupervised = 1});
	check_int(heartbeat_ms(q), 200);
	check_int(act(q, RING_RETURN, "k"), 0);
	check_int(act(q, RING_TAKE, "k"), 0);
	check_int(heartbeat_ms(q), 0);
	check_int(act(q, RING_FINISH, "k"), 0);
	step(q, RING_CLAIM, (struct ring_args){.flags = RING_FLAG_ONCE});
	check_int(heartbeat_ms(q), 0);
	world_end("an unsupervised attempt keeps the heartbeat that it began "
		  "with");
}

/* Let a minute pass. Return the age of "k" in minutes, or -1 if it has none. */
static int64_t next_age(uint32_t q)
{
	begin_entry(MINUTE_MS);
	commit();
	snapshot();
	uint64_t us = ring_key_aging_since_us(queue(q), key(q, "k"));

	return us != 0 ? (int64_t)((w.now_ms - us / 1000) / MINUTE_MS) : -1;
}

static void test_age_and_retries(const char *name)
{
	uint32_t q = begin(name);

	check_int(set_policy(q, RING_POLICY_BACKOFF, ring_pair(90000, 90000)),
		  0);
	check_int(submit(q, "k", 0), 0);
	check(key(q, "k")->extra == NULL, "an ordinary key needs no memory");
	check_int(next_age(q), 1);
	fail(q, "k", RING_GIVE);
	check_int(next_age(q), 2);
	restart();
	check_int(next_age(q), 3);
	fail(q, "k", RING_PARK);
	check_int(next_age(q), -1);
	check_int(act(q, RING_RETRY, "k"), 0);
	check_int(next_age(q), 1);
	fail(q, "k", RING_GIVE);
	step(q, RING_SET, (struct ring_args){.sets = RING_SETS_AT});
	check_int(next_age(q), 1);
	check_int(act(q, RING_TAKE, "k"), 0);
	check_int(submit_with(q, "k", 0, (struct ring_args){.is_again = 1}), 0);
	check_int(next_age(q), 2);
	check_int(act(q, RING_KEEP, "k"), 0);
	check_int(next_age(q), 1);
	world_end(
		"a retry or a success resets the age, but a failure does not");
}

static void test_age_and_waits(const char *name)
{
	uint32_t q = begin(name);

	check_int(submit(q, "first", 0), 0);
	check_int(submit_with(q, "k", 0, after("first")), 0);
	check_int(next_age(q), -1);
	succeed(q, "first");
	check_int(next_age(q), 1);
	step(q, RING_SET,
	     (struct ring_args){.sets = RING_SETS_AT,
				.at_us = INSTANT_RELATIVE + 90000000});
	check_int(next_age(q), -1);
	check_int(next_age(q), 0);
	check_int(next_age(q), 1);
	world_end("the age begins after the dependencies and the start time");
}

static void test_age_and_pause(void)
{
	uint32_t q = begin("q");

	check_int(set_policy(q, RING_POLICY_PAUSED, 1), 0);
	check_int(submit(q, "k", 0), 0);
	pass(DAY_MS);
	for (int minutes = 1; minutes <= 2; minutes++) {
		check_int(set_policy(q, RING_POLICY_PAUSED, 0), 0);
		check_int(next_age(q), minutes);
	}
	check_int(act(q, RING_TAKE, "k"), 0);
	check_int(set_policy(q, RING_POLICY_PAUSED, 1), 0);
	check_int(set_policy(q, RING_POLICY_PAUSED, 0), 0);
	check_int(next_age(q), 3);
	check_int(act(q, RING_GIVE, "k"), 0);
	check_int(next_age(q), 4);
	world_end("the end of a pause resets the age only of waiting keys");
}

static void run_all(uint64_t seed)
{
	(void)seed;
	test_top_level();
	test_totals(RING_TOP_TOTALS_LEVEL - 1);
	test_totals(RING_TOP_TOTALS_LEVEL);
	test_refusals();
	for (int i = 0; i < 2; i++) {
		const char *name = i == 0 ? NULL : "q";

		test_heartbeat(name);
		test_age_and_retries(name);
		test_age_and_waits(name);
	}
	test_age_and_pause();
}

int main(void)
{
	return scratch_run(run_all, 0);
}
