/* SPDX-License-Identifier: MIT */
/* A submission that meets an incomplete key, at the top level and in a queue. */
#include "tests/unit/machine/memory_rig.h"

static bool is_at_top;
static uint32_t place;

static int ask_with(enum ring_op_type type, struct ring_args args)
{
	return ask(place,
		   (struct ring_op){.type = type, .name = "k", .args = args});
}

static int open_submission(void)
{
	return ask_with(RING_SUBMIT,
			(struct ring_args){.flags = RING_FLAG_PARTIAL});
}

static int as_producer(enum ring_op_type type, uint64_t first_token)
{
	return ask_with(type, (struct ring_args){.is_producer = 1,
						 .first_token = first_token});
}

/* Begin with an open submission of the user uid. */
static void begin_at(unsigned level, uint32_t uid)
{
	world_begin(level, RING_KEEP_S, 1);
	place = is_at_top ? RING_TOP : make_queue("q");
	w.uid = uid;
	check_int(open_submission(), 0);
}

static int withdraw(uint64_t first_token)
{
	return ask_with(RING_PARK,
			(struct ring_args){.is_producer = 1,
					   .is_implicit = 1,
					   .first_token = first_token});
}

static void test_withdrawal(unsigned level)
{
	begin_at(level, 0);
	check_int(withdraw(0), 0);
	check(ring_key_is_replaceable(key(place, "k")), "it is parked");
	snapshot();
	check_int(withdraw(0), -ENOENT);
	check_int(open_submission(), 0);
	check_int(withdraw(0), -ENOENT);
	world_end("a withdrawal parks the key, and spares its replacement");
}

static void test_abandoned_claim(unsigned level)
{
	bool is_new = level >= RING_FAILED_CREATOR_LEVEL;

	begin_at(level, 1000);
	check_int(act(place, RING_CLAIM, "c"), 0);
	check_int(ask(place, (struct ring_op){.type = RING_PARK,
					      .name = "c",
					      .args.is_implicit = 1}),
		  0);
	check_int(key(place, "c")->state, RING_PARKED);
	snapshot();
	w.uid = 1001;
	check_int(act(place, RING_CLAIM, "c"), is_new ? 0 : -EEXIST);
	check_int(key(place, "c")->state, is_new ? RING_HELD : RING_PARKED);
	snapshot();
	if (is_new) {
		check_int(act(place, RING_PARK, "c"), 0);
		check_int(act(place, RING_CLAIM, "c"), -EEXIST);
	}
	world_end("from level 12, a claim replaces an abandoned one, but not "
		  "one that its holder has parked");
}

static bool is_submitted(void)
{
	return key(place, "k")->origin & RING_ORIGIN_SUBMITTED;
}

static void test_is_submitted(unsigned level)
{
	const struct ring_args again = {.is_again = 1, .is_complete = 1};
	bool is_recorded = level >= RING_IS_SUBMITTED_LEVEL;

	begin_at(level, 0);
	snapshot();
	check_int(is_submitted(), is_recorded);
	check_int(withdraw(0), 0);
	if (level < RING_FAILED_CREATOR_LEVEL) {
		world_end("no submission is recorded at level 11");
		return;
	}
	check_int(act(place, RING_CLAIM, "k"), 0);
	check_int(ask_with(RING_SUBMIT, again), 0);
	check(!is_submitted(), "the claim is still running");
	check_int(act(place, RING_GIVE, "k"), 0);
	snapshot();
	check_int(is_submitted(), is_recorded);
	world_end("from level 13, a key records whether it was submitted");
}

static void test_old_withdrawal(void)
{
	begin_at(RING_FAILED_CREATOR_LEVEL - 1, 0);
	check_int(act(place, RING_CLAIM, "k"), -EEXIST);
	check_int(as_producer(RING_FINISH, 0), 0);
	check(key(place, "k") == NULL, "no submission has met it");

	check_int(open_submission(), 0);
	check_int(open_submission(), -EEXIST);
	snapshot();
	check_int(as_producer(RING_FINISH, 0), 0);
	check_int(as_producer(RING_FINISH, 0), -ENOENT);
	check(ring_key_is_replaceable(key(place, "k")), "it is parked");
	snapshot();
	check_int(act(place, RING_FINISH, "k"), 0);
	world_end("a withdrawal by 1.11.0 parks a key only if a submission has "
		  "met it");
}

static void test_replacement(void)
{
	const struct ring_op dependent = {
		.type = RING_SUBMIT,
		.name = "next",
		.args = {.is_complete = 1, .after = {"k", 2}}};

	begin_at(RING_LEVEL, 0);
	check_int(ask(place, dependent), 0);
	check_int(
		ask_with(RING_SET, (struct ring_args){.sets = RING_SETS_AT,
						      .at_us = INT64_MAX / 2}),
		0);
	restart();
	check_int(open_submission(), 0);
	uint64_t second = w.answer.token;

	snapshot();
	check_int(as_producer(RING_NOTE, 0), -ENOENT);
	check_int(as_producer(RING_OFFER, 0), -ENOENT);
	check_int(as_producer(RING_FINISH, 0), -ENOENT);
	check_int(as_producer(RING_FINISH, second), 0);
	check_int(key(place, "k")->state, RING_PARKED);

	check_int(open_submission(), 0);
	uint64_t third = w.answer.token;

	check_int(as_producer(RING_OFFER, second), -ENOENT);
	check_int(as_producer(RING_OFFER, third), 0);
	check(ring_key_error(key(place, "k")) == NULL, "the error is cleared");
	check_int(act(place, RING_TAKE, "k"), 0);
	check_int(key(place, "next")->state, RING_BLOCKED);
	check_int(act(place, RING_FINISH, "k"), 0);
	check_int(key(place, "next")->state, RING_OFFERED);
	world_end("a replacement keeps the dependents, and locks out earlier "
		  "producers");
}

static void test_refusals(void)
{
	begin_at(RING_LEVEL, 1000);
	check_int(ask(place, (struct ring_op){.type = RING_NOTE,
					      .name = "k",
					      .note = "half",
					      .note_len = 4,
					      .args.flags = RING_FLAG_PARTIAL}),
		  0);
	restart();
	w.uid = 1001;
	check_int(act(place, RING_CLAIM, "k"), -EEXIST);
	check_int(open_submission(), -EEXIST);
	w.uid = 1000;
	check_int(as_producer(RING_FINISH, 0), -ENOENT);
	check_int(ask_with(RING_SUBMIT, (struct ring_args){.after = {"x", 2}}),
		  -ESRCH);
	check(ring_key_is_replaceable(key(place, "k")), "it is unchanged");
	check_int(act(place, RING_EDIT, "k"), 0);
	check_int(open_submission(), -EEXIST);

	check_int(act(place, RING_FINISH, "k"), 0);
	check_int(submit(place, "k", 0), 0);
	check_int(act(place, RING_PARK, "k"), 0);
	check_int(open_submission(), -EEXIST);
	world_end("another user's note, an edited key and a whole key are not "
		  "replaced");
}

/* The dependency is given with the submission, or later, as through a file. */
static void test_newer_inputs(const char *after, bool is_set_later)
{
	struct ring_args args = {.after = {after, strlen(after) + 1}};

	begin_at(RING_LEVEL, 0);
	restart();
	uint32_t inputs = after[0] == 'q' ? place : make_queue("p");

	check_int(submit(inputs, "input", 0), 0);
	check_int(is_set_later ? open_submission()
			       : ask_with(RING_SUBMIT, args),
		  0);
	args.sets = RING_SETS_AFTER;
	if (is_set_later)
		check_int(ask_with(RING_SET, args), 0);
	check_int(act(place, RING_OFFER, "k"), 0);
	snapshot();
	check_int(key(place, "k")->state, RING_BLOCKED);
	check_int(act(inputs, RING_TAKE, "input"), 0);
	check_int(act(inputs, RING_KEEP, "input"), 0);
	check_int(key(place, "k")->state, RING_OFFERED);
	world_end("a replacement that waits for a queue waits for its newer "
		  "keys too");
}

static void test_older_level(void)
{
	begin_at(RING_REPEATED_SUBMISSION_LEVEL - 1, 0);
	check_int(open_submission(), -EEXIST);
	restart();
	check_int(open_submission(), -EEXIST);
	check_int(as_producer(RING_FINISH, 0), 0);
	check(key(place, "k") == NULL, "it is removed");
	world_end("below level 10, a second submission changes nothing");
}

static void run(uint64_t seed)
{
	(void)seed;
	for (int i = 0; i < 2; i++) {
		is_at_top = i == 0;
		for (unsigned level = RING_FAILED_CREATOR_LEVEL - 1;
		     level <= RING_LEVEL; level++) {
			test_withdrawal(level);
			test_abandoned_claim(level);
			test_is_submitted(level);
		}
		test_old_withdrawal();
		test_replacement();
		test_refusals();
		test_older_level();
	}
	for (int is_set_later = 0; is_set_later < 2; is_set_later++) {
		test_newer_inputs("q/", is_set_later);
		test_newer_inputs("p/", is_set_later);
	}
}

int main(void)
{
	return scratch_run(run, 0);
}
