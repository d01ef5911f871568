/* SPDX-License-Identifier: MIT */
/* Keys that are submitted again. */
#include "tests/unit/machine/memory_rig.h"

#define SECOND_US UINT64_C(1000000)

static int again_with(uint32_t q, const char *name, const char *note,
		      struct ring_args args)
{
	args.is_again = args.is_complete = 1;
	return ask(q, (struct ring_op){.type = RING_SUBMIT,
				       .name = name,
				       .note = note,
				       .note_len = (uint32_t)strlen(note),
				       .args = args});
}

static void again(uint32_t q, const char *note)
{
	check_int(again_with(q, "k", note, (struct ring_args){0}), 0);
}

static void again_in(uint32_t q, uint64_t seconds)
{
	const struct ring_args args = {.at_us = INSTANT_RELATIVE +
						seconds * SECOND_US};

	check_int(again_with(q, "k", "", args), 0);
}

/* The key "k" is so, also after it has been stored and loaded. */
static void is(uint32_t q, enum ring_state state, const char *note)
{
	const struct ring_key *k = key(q, "k");

	check(k != NULL, "the key exists");
	check_int(k->state, state);
	check(k->note_len == strlen(note) &&
		      (k->note_len == 0 ||
		       memcmp(k->note, note, k->note_len) == 0),
	      "the note is %.*s, not %s", (int)k->note_len, k->note, note);
	snapshot();
}

/* Unlike pass(), this also serves the times that go by the wall clock. */
static void elapse(uint64_t ms)
{
	begin_entry(ms);
	commit();
}

static void step(uint32_t q, enum ring_op_type type)
{
	check_int(act(q, type, "k"), 0);
}

static uint32_t begin(void)
{
	world_begin(RING_LEVEL, RING_KEEP_S, 1);
	return make_queue("q");
}

static void test_waiting(void)
{
	uint32_t q = begin();

	again(q, "1");
	uint64_t place = key(q, "k")->place;

	check_int(submit(q, "later", 0), 0);
	again(q, "2");
	is(q, RING_OFFERED, "2");
	check_int(key(q, "k")->place, place);
	succeed(q, "k");
	is(q, RING_DONE, "2");
	world_end("resubmitting a waiting key replaces its note, and keeps its "
		  "position");
}

static void test_running(uint32_t q, enum ring_op_type end)
{
	const struct ring_op checkpoint = {
		.type = RING_NOTE, .name = "k", .note = "c", .note_len = 1};

	again(q, "1");
	step(q, RING_TAKE);
	uint64_t token = key(q, "k")->token;

	again(q, "2");
	is(q, RING_HELD, "1");
	check_int(ask(q, checkpoint), 0);
	again(q, "3");
	is(q, RING_HELD, "c");
	check_int(key(q, "k")->token, token);
	step(q, end);
	elapse(2 * SECOND_MS);
	is(q, RING_OFFERED, "3");
	succeed(q, "k");
	is(q, RING_DONE, "3");
	step(q, RING_FINISH);
}

static void test_ends(void)
{
	static const enum ring_op_type ends[] = {
		RING_KEEP, RING_FINISH, RING_GIVE, RING_PARK, RING_RETURN};
	uint32_t q = begin();

	for (size_t i = 0; i < sizeof(ends) / sizeof(ends[0]); i++) {
		test_running(q, ends[i]);
		test_running(RING_TOP, ends[i]);
	}
	check_int(set_policy(q, RING_POLICY_KEEP, 0), 0);
	again(q, "1");
	step(q, RING_TAKE);
	again(q, "2");
	step(q, RING_KEEP);
	is(q, RING_OFFERED, "2");
	world_end("however an attempt ends, one follows with the newest note");
}

static void test_over(void)
{
	struct ring_attempt events[RING_HISTORY_MAX];
	uint32_t q = begin();

	again(q, "1");
	succeed(q, "k");
	const struct ring_op removal = {
		.type = RING_FINISH, .name = "k", .token = key(q, "k")->token};

	again(q, "2");
	check_int(ask(q, removal), -ENOENT);
	is(q, RING_OFFERED, "2");
	fail(q, "k", RING_PARK);
	again(q, "3");
	is(q, RING_OFFERED, "3");
	check_int(key(q, "k")->attempts, 0);
	check_int(ring_key_attempt(key(q, "k")), 3);
	check_int(ring_key_history(key(q, "k"), events), 4);
	check_int(events[0].outcome, RING_OUTCOME_SUCCEEDED);
	check_int(events[1].outcome, RING_OUTCOME_RESUBMITTED);
	check_int(events[2].outcome, RING_OUTCOME_FAILED);
	world_end("a resubmitted done or parked key is requeued, and keeps its "
		  "history");
}

static void test_debounce(void)
{
	uint32_t q = begin();

	for (int round = 0; round < 2; round++) {
		uint64_t first_ms = w.now_ms;

		do {
			again_in(q, 5);
			elapse(SECOND_MS);
		} while (key(q, "k")->state == RING_DELAYED &&
			 w.now_ms < first_ms + MINUTE_MS);
		check_int((w.now_ms - first_ms) / SECOND_MS, 50);
		again_in(q, 5);
		is(q, RING_OFFERED, "");
		step(q, RING_TAKE);
		step(q, RING_GIVE);
	}
	again_in(q, 3600);
	elapse(10 * MINUTE_MS);
	again_in(q, 5);
	elapse(4 * SECOND_MS);
	is(q, RING_DELAYED, "");
	elapse(SECOND_MS);
	step(q, RING_TAKE);
	again_in(q, 5);
	step(q, RING_KEEP);
	is(q, RING_DELAYED, "");
	world_end(
		"resubmission postpones a key by at most ten times the delay");
}

static void test_attributes(void)
{
	uint32_t q = begin();

	check_int(submit(q, "older", 0), 0);
	again(q, "1");
	step(q, RING_TAKE);
	check_int(again_with(q, "k", "2", (struct ring_args){.priority = 7}),
		  0);
	check_int(again_with(q, "k", "3", after("older")), 0);
	check_int(again_with(q, "k", "4", after("none")), -ESRCH);
	check_int(submit_with(q, "dependent", 0, after("k")), 0);
	step(q, RING_KEEP);
	is(q, RING_BLOCKED, "3");
	check_int(key(q, "k")->priority, 7);
	check_int(key(q, "dependent")->state, RING_BLOCKED);
	succeed(q, "older");
	succeed(q, "k");
	check_int(key(q, "dependent")->state, RING_OFFERED);
	world_end("attributes count for the next run, and dependents wait");
}

static void test_cancel(void)
{
	uint32_t q = begin();

	for (int i = 0; i < 2; i++) {
		again(q, "1");
		step(q, RING_TAKE);
		again(q, "2");
		step(q, RING_CANCEL);
		step(q, i == 0 ? RING_LET : RING_FINISH);
		is(q, RING_PARKED, "2");
		check(key(q, "k")->flags & RING_FLAG_CANCELLED, "cancelled");
	}
	step(q, RING_RETRY);
	step(q, RING_TAKE);
	step(q, RING_CANCEL);
	again(q, "3");
	step(q, RING_LET);
	is(q, RING_OFFERED, "3");
	world_end("a cancellation affects only earlier submissions");
}

static void test_restart(void)
{
	const uint32_t queues[] = {begin(), RING_TOP};

	for (size_t i = 0; i < 2; i++) {
		uint32_t q = queues[i];

		again(q, "1");
		step(q, RING_TAKE);
		again(q, "2");
		restart();
		again(q, "3");
		step(q, RING_TAKE);
		is(q, RING_HELD, "1");
		step(q, RING_KEEP);
		is(q, RING_OFFERED, "3");
	}
	world_end("a command that outlives its daemon does not count as a new "
		  "run");
}

static void again_in_group(uint32_t q, const char *name)
{
	const struct ring_args args = {.group = {"g", 1}};

	check_int(again_with(q, name, "", args), 0);
}

/* Submit the keys named by the letters of submitted while "k" runs, and end that
 * run. They must then start in the order of expected, and in no other. */
static void check_order(uint32_t q, const char *submitted,
			enum ring_op_type end, const char *expected)
{
	check_int(set_policy(q, RING_POLICY_GROUP_LIMIT, 1), 0);
	again_in_group(q, "k");
	step(q, RING_TAKE);
	for (const char *c = submitted; *c != '\0'; c++)
		again_in_group(q, named("%c", *c));
	snapshot();
	step(q, end);
	elapse(2 * SECOND_MS);
	for (const char *c = expected; *c != '\0'; c++) {
		for (const char *later = c + 1; *later != '\0'; later++)
			check_int(act(q, RING_TAKE, named("%c", *later)),
				  -ENOENT);
		succeed(q, named("%c", *c));
	}
}

static void test_group_order(void)
{
	uint32_t q = begin();

	check_order(q, "akb", RING_KEEP, "akb");
	check_order(q, "akb", RING_FINISH, "akb");
	check_order(q, "akb", RING_PARK, "akb");
	check_order(q, "kakb", RING_KEEP, "akb");
	check_order(q, "akb", RING_GIVE, "kab");
	world_end(
		"a submission during a run has its place in an ordered group");

	world_begin(RING_LEVEL_1_2, RING_KEEP_S, 1);
	check_order(make_queue("q"), "akb", RING_KEEP, "abk");
	world_end(
		"at feature level 4 a resubmitted key goes last, as in 1.2.0");
}

static void test_open_file(void)
{
	const struct ring_op open = {.type = RING_SUBMIT,
				     .name = "k",
				     .note = "half",
				     .note_len = 4,
				     .args.is_again = 1};
	static const enum ring_op_type ends[] = {RING_FINISH, RING_OFFER,
						 RING_PARK};
	uint32_t q = begin();

	for (size_t i = 0; i < sizeof(ends) / sizeof(ends[0]); i++) {
		check_int(ask(q, open), 0);
		again(q, "whole");
		step(q, ends[i]);
		check_int(ask(q, open), -EALREADY);
		is(q, RING_OFFERED, "whole");
		step(q, RING_FINISH);
	}
	world_end("a submission that is not complete changes no other one");
}

static void test_refusals(void)
{
	uint32_t q = begin();

	w.uid = 5;
	again(q, "1");
	check_int(submit(q, "k", 0), -EEXIST);
	w.uid = 6;
	check_int(again_with(q, "k", "2", (struct ring_args){0}), -EPERM);
	step(q, RING_TAKE);
	w.uid = 5;
	again(q, "2");
	w.uid = 0;
	check_int(set_policy(q, RING_POLICY_AGAIN, 1), 0);
	check_int(submit(q, "k", 0), 0);
	check_int(submit_with(q, "k", 0, (struct ring_args){.is_exclusive = 1}),
		  -EEXIST);
	check_int(run_once(q, "k"), -EEXIST);
	check_int(run_once(q, "cron"), 0);
	check_int(submit(q, "cron", 0), -EEXIST);
	check_int(set_policy(q, RING_POLICY_CLOSED, 1), 0);
	check_int(submit(q, "k", 0), -EROFS);
	world_end("a forbidden resubmission gets EEXIST, EPERM or EROFS");

	world_begin(RING_QUEUES_LEVEL, RING_KEEP_S, 1);
	check_int(again_with(make_queue("q"), "k", "", (struct ring_args){0}),
		  -EPROTONOSUPPORT);
	world_end("resubmission needs feature level 4");
}

static void test_memory(void)
{
	const struct ring_args args = {.is_again = 1};
	uint32_t q = begin();
	unsigned n = 0;

	for (unsigned i = 0; i < 20; i++) {
		check_int(submit(q, named("%u", i), 0), 0);
		check_int(act(q, RING_TAKE, named("%u", i)), 0);
	}
	while (n < 20 &&
	       submit_with(q, named("%u", n), RING_NOTE_MAX, args) == 0)
		n++;
	check_int(w.answer.rc, -ENOSPC);
	check(memory_of(w.k).used > (uint64_t)n * RING_NOTE_MAX &&
		      memory_of(w.k).used <= MIB,
	      "the notes that are kept apart count");
	snapshot();
	for (unsigned i = 0; i < 20; i++) {
		check_int(act(q, RING_FINISH, named("%u", i)), 0);
		if (i < n)
			check_int(act(q, RING_FINISH, named("%u", i)), 0);
	}
	check_int(memory_of(w.k).used, 0);
	world_end("pending notes are counted, limited and freed");
}

static void run(uint64_t seed)
{
	(void)seed;
	test_waiting();
	test_ends();
	test_over();
	test_debounce();
	test_attributes();
	test_cancel();
	test_restart();
	test_group_order();
	test_open_file();
	test_refusals();
	test_memory();
}

int main(void)
{
	return scratch_run(run, 0);
}
