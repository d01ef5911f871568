/* SPDX-License-Identifier: MIT */
/* RING_EDIT: replacing the note of a key that is not running. */
#include "tests/unit/machine/memory_rig.h"

static int edit(uint32_t q, uint64_t n_submissions)
{
	return ask(q, (struct ring_op){.type = RING_EDIT,
				       .name = "k",
				       .note = "new",
				       .note_len = 3,
				       .args.n_submissions = n_submissions});
}

static int ask_with(uint32_t q, enum ring_op_type type, struct ring_args args)
{
	return ask(q,
		   (struct ring_op){.type = type, .name = "k", .args = args});
}

static uint32_t begin_at(unsigned level)
{
	world_begin(level, RING_KEEP_S, 1);
	return make_queue("q");
}

static void test_states(void)
{
	uint32_t q = begin_at(RING_LEVEL);

	check_int(submit(q, "k", 0), 0);
	uint64_t place = key(q, "k")->place;

	check_int(edit(q, 1), 0);
	check_int(key(q, "k")->note_len, 3);
	check_int(key(q, "k")->place, place);
	snapshot();
	check_int(act(q, RING_TAKE, "k"), 0);
	check_int(edit(q, 1), -EBUSY);
	check_int(act(q, RING_KEEP, "k"), 0);
	check_int(edit(q, 1), -EBUSY);
	world_end("an edit keeps the key's place, and is refused once it runs");
}

static int append(uint32_t q, uint32_t kept_len, uint32_t len)
{
	return ask(q, (struct ring_op){.type = RING_NOTE,
				       .name = "k",
				       .note = filler,
				       .note_len = len,
				       .args.kept_len = kept_len});
}

static void test_kept_note(void)
{
	uint32_t q = begin_at(RING_LEVEL);

	check_int(submit(q, "k", 0), 0);
	check_int(edit(q, 1), 0);
	check_int(act(q, RING_TAKE, "k"), 0);
	check_int(append(q, 4, 0), -EINVAL);
	check_int(append(q, 3, RING_NOTE_MAX - 2), -EFBIG);
	check_int(append(q, 2, RING_NOTE_MAX - 2), 0);
	check_int(key(q, "k")->note_len, RING_NOTE_MAX);
	snapshot();
	check_int(append(q, 2, 0), 0);
	check_int(key(q, "k")->note_len, 2);
	check(memcmp(key(q, "k")->note, "ne", 2) == 0, "its start is kept");
	world_end("a write keeps no more than the note has, and than may fit");
}

static void test_late(void)
{
	const struct ring_args producer = {.is_producer = 1};
	const struct ring_args again = {.is_again = 1, .is_complete = 1};
	uint32_t q = begin_at(RING_LEVEL);

	check_int(act(q, RING_SUBMIT, "k"), 0);
	check_int(edit(q, 1), -EBUSY);
	check_int(ask_with(q, RING_PARK, producer), 0);
	check_int(edit(q, 1), 0);
	check_int(ask_with(q, RING_FINISH, producer), -ENOENT);
	check_int(ask_with(q, RING_SUBMIT, again), 0);
	check_int(edit(q, 1), -ENOENT);
	check_int(edit(q, 2), 0);
	world_end("a late withdrawal spares an edit, and a late edit a "
		  "resubmission");
}

/* At the top level, a key that is given back keeps its token. This is how
 * fs/keys/attempt_dir.c keeps a late operation away from it. */
static void test_attempt(void)
{
	const struct ring_args attempt = {.n_submissions = UINT64_MAX};

	begin_at(RING_LEVEL);
	check_int(act(RING_TOP, RING_CLAIM, "k"), 0);
	struct ring_op finish = {.type = RING_FINISH,
				 .name = "k",
				 .token = key(RING_TOP, "k")->token,
				 .args = attempt};

	check_int(ask_with(RING_TOP, RING_RETURN, attempt), 0);
	check_int(key(RING_TOP, "k")->token, finish.token);
	check_int(ask(RING_TOP, finish), -ENOENT);
	check_int(act(RING_TOP, RING_TAKE, "k"), 0);
	check_int(ask(RING_TOP, finish), -ENOENT);
	finish.token = key(RING_TOP, "k")->token;
	check_int(ask(RING_TOP, finish), 0);
	world_end("a late operation of an attempt that has ended is rejected");
}

static void test_restarted_offer(unsigned level, int expected)
{
	begin_at(level);
	check_int(act(RING_TOP, RING_CLAIM, "k"), 0);
	restart();
	const struct ring_key before = *key(RING_TOP, "k");

	check_int(before.state, RING_OFFERED);
	check_int(before.reason, RING_RESTART);
	check_int(act(RING_TOP, RING_NOTE, "k"), -ENOENT);
	check_int(edit(RING_TOP, 1), expected);
	snapshot();
	const struct ring_key *after = key(RING_TOP, "k");

	check_int(after->note_len, expected == 0 ? 3 : 0);
	check_int(after->state, RING_OFFERED);
	check_int(after->reason, RING_RESTART);
	check_int(after->token, before.token);
	check_int(act(RING_TOP, RING_TAKE, "k"), 0);
	check_int(edit(RING_TOP, 1), -EBUSY);
	world_end(expected == 0 ? "a key that a restart has offered accepts an "
				  "edit from its node"
				: "below level 12, it refuses the edit");
}

static void run(uint64_t seed)
{
	(void)seed;
	test_states();
	test_late();
	test_kept_note();
	test_attempt();
	test_restarted_offer(RING_OFFER_NOTE_LEVEL, 0);
	test_restarted_offer(RING_OFFER_NOTE_LEVEL - 1, -EBUSY);
}

int main(void)
{
	return scratch_run(run, 0);
}
