/* SPDX-License-Identifier: MIT */
/* Verdicts on keys: with recorded causes, and as older releases have stored them. */
#include "tests/unit/machine/memory_rig.h"

static uint32_t begin(unsigned level)
{
	world_begin(level, RING_KEEP_S, 1);
	uint32_t q = make_queue("q");

	check_int(submit(q, "k", 0), 0);
	return q;
}

static void step(uint32_t q, enum ring_op_type type)
{
	check_int(act(q, type, "k"), 0);
}

static int report(uint32_t q, enum ring_op_type type, const char *why,
		  struct ring_args args)
{
	return ask(q, (struct ring_op){.type = type,
				       .name = "k",
				       .note = why,
				       .note_len = (uint32_t)strlen(why),
				       .args = args});
}

static void close_key(uint32_t q)
{
	const struct ring_args args = {.outcome = RING_OUTCOME_SKIPPED};

	check_int(report(q, RING_KEEP, "", args), 0);
}

static void is(uint32_t q, enum ring_result result, enum ring_cause cause)
{
	check_int(ring_key_verdict(key(q, "k")).result, result);
	check_int(ring_key_verdict(key(q, "k")).cause, cause);
	snapshot();
}

static void test_old_workers(unsigned level)
{
	static const struct {
		const char *why;
		uint8_t outcome;
		enum ring_cause cause;
	} rows[] = {
		{"the command ended with status 3", 0, RING_CAUSE_FAILURE},
		{"too slow", RING_OUTCOME_TIMEOUT, RING_CAUSE_TIMEOUT},
		{"out of memory: Killed", 0, RING_CAUSE_OUT_OF_MEMORY},
		{"its worker has ended", 0, RING_CAUSE_WORKER_DIED},
		{"its node was cut off, or its daemon hung", 0,
		 RING_CAUSE_LEASE_LOST},
	};
	uint32_t q = begin(level);

	for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		const struct ring_args args = {.outcome = rows[i].outcome};

		step(q, RING_TAKE);
		check_int(report(q, RING_PARK, rows[i].why, args), 0);
		is(q, RING_RESULT_FAILED, rows[i].cause);
		step(q, RING_RETRY);
		is(q, RING_RESULT_PENDING, rows[i].cause);
		step(q, RING_CANCEL);
		is(q, RING_RESULT_FAILED, RING_CAUSE_CANCELLED);
		close_key(q);
		is(q, RING_RESULT_FAILED, rows[i].cause);
		check_int(key(q, "k")->cause != 0, level >= RING_LEVEL_1_3);
		step(q, RING_RETRY);
		succeed(q, "k");
		is(q, RING_RESULT_SUCCEEDED, RING_CAUSE_NONE);
		step(q, RING_RETRY);
		is(q, RING_RESULT_PENDING, RING_CAUSE_NONE);
	}
	close_key(q);
	is(q, RING_RESULT_SKIPPED, RING_CAUSE_OVERLAP);
	step(q, RING_RETRY);
	step(q, RING_CANCEL);
	close_key(q);
	is(q, RING_RESULT_SKIPPED, RING_CAUSE_MISSED);
	check_int(machine_queue_id(w.k, q)->n_succeeded,
		  level >= RING_LEVEL_1_3 ? 5 : 12);
	world_end(
		named("level %u infers a cause that was not reported", level));
}

static void test_recorded(void)
{
	struct ring_args args = {.cause = RING_CAUSE_OVERLAP};
	uint32_t q = begin(RING_LEVEL);

	step(q, RING_TAKE);
	check_int(report(q, RING_PARK, "out of memory", args), -EINVAL);
	args.cause = RING_CAUSE_FAILURE;
	check_int(report(q, RING_PARK, "out of memory", args), 0);
	is(q, RING_RESULT_FAILED, RING_CAUSE_FAILURE);
	world_end("a reported cause counts, whatever the error says");
}

/* End an attempt during which the key is submitted again. */
static void overtake(uint32_t q, enum ring_op_type end, uint32_t n_failing)
{
	pass(MINUTE_MS);
	step(q, RING_TAKE);
	check_int(submit_with(q, "k", 0, (struct ring_args){.is_again = 1}), 0);
	step(q, end);
	snapshot();
	check_int(machine_queue_id(w.k, q)->n_failing, n_failing);
	check_int(machine_queue_id(w.twin, q)->n_failing, n_failing);
}

static void test_failing(unsigned level)
{
	bool is_known = level >= RING_LEVEL_1_3;
	uint32_t q = begin(level);

	check_int(set_policy(q, RING_POLICY_ATTEMPTS, 2), 0);
	overtake(q, RING_GIVE, 0);
	overtake(q, RING_GIVE, is_known);
	overtake(q, RING_GIVE, is_known);
	check_int(ring_key_again(key(q, "k"))->n_failed, is_known ? 2 : 0);
	overtake(q, RING_KEEP, 0);
	world_end(
		is_known ? "a key is failing from its last attempt to a success"
			 : "level 4 does not record that");
}

static void test_begin(void)
{
	struct ring_attempt events[RING_HISTORY_MAX];
	uint32_t q = begin(RING_LEVEL);

	step(q, RING_TAKE);
	uint64_t began_us = key(q, "k")->since_us;

	step(q, RING_CANCEL);
	snapshot();
	w.entry.len = 0; /* Only the wall clock advances during downtime. */
	machine_entry_begin(&w.entry, w.now_ms, (w.now_ms + HOUR_MS) * 1000);
	commit();
	check_int(machine_began_us(w.k, key(q, "k")), began_us);
	restart();
	check_int(ring_key_history(key(q, "k"), events), 1);
	check_int(events[0].began_us, began_us);
	pass(RING_RESERVE_MIN_MS + SECOND_MS);
	step(q, RING_RETRY);
	step(q, RING_TAKE);
	check(machine_began_us(w.k, key(q, "k")) > began_us, "a new attempt");
	world_end("downtime does not move the start of a cancelled attempt");
}

struct long_attempt {
	unsigned level;
	enum ring_cause cause;
	uint64_t heartbeat_ms;
	bool is_unsupervised; /* false for `work`, which needs no heartbeat */
	unsigned spread;
	unsigned n_counted; /* after two such attempts of 90 minutes */
};

static const struct long_attempt long_attempts[] = {
	{9, RING_CAUSE_TIMEOUT, 0, false, RING_SPREAD_NONE, 1},
	{10, RING_CAUSE_TIMEOUT, 0, false, RING_SPREAD_NONE, 2},
	{10, RING_CAUSE_FAILURE, 0, false, RING_SPREAD_NONE, 1},
	{10, RING_CAUSE_TIMEOUT, 0, false, RING_SPREAD_EVEN, 1},
	{10, RING_CAUSE_TIMEOUT, MINUTE_MS, false, RING_SPREAD_NONE, 2},
	{10, RING_CAUSE_TIMEOUT, MINUTE_MS, true, RING_SPREAD_NONE, 1},
	{10, RING_CAUSE_TIMEOUT, HOUR_MS, true, RING_SPREAD_NONE, 2},
};

static void test_long_attempt(const struct long_attempt *a)
{
	const struct ring_args take = {.is_unsupervised = a->is_unsupervised};
	const struct ring_args end = {.cause = a->cause};
	uint32_t q = begin(a->level);

	check_int(set_policy(q, RING_POLICY_HEARTBEAT, a->heartbeat_ms), 0);
	check_int(set_policy(q, RING_POLICY_SPREAD, a->spread), 0);
	for (int i = 0; i < 2; i++) {
		check_int(report(q, RING_TAKE, "", take), 0);
		pass(90 * MINUTE_MS);
		check_int(report(q, RING_GIVE, "why", end), 0);
		pass(MINUTE_MS);
	}
	check_int(key(q, "k")->attempts, a->n_counted);
	world_end("a long attempt resets the failures, unless it hung");
}

static void run(uint64_t seed)
{
	(void)seed;
	for (unsigned level = RING_QUEUES_LEVEL; level <= RING_LEVEL; level++)
		test_old_workers(level);
	test_recorded();
	test_failing(RING_LEVEL);
	test_failing(RING_LEVEL_1_2);
	test_begin();
	for (size_t i = 0; i < sizeof(long_attempts) / sizeof(long_attempts[0]);
	     i++)
		test_long_attempt(&long_attempts[i]);
}

int main(void)
{
	return scratch_run(run, 0);
}
