/* SPDX-License-Identifier: MIT */
/* What a key keeps for its next end: its closer, and its earlier attempts. */
#include "tests/unit/machine/memory_rig.h"

static const struct ring_rare *rare_of(uint32_t q, const char *name)
{
	return ring_rare(key(q, name)->extra);
}

static void check_level(unsigned level, const char *what)
{
	bool keeps = level >= RING_TRUE_ENDS_LEVEL;

	world_begin(level, RING_KEEP_S, 1);
	uint32_t q = make_queue("q");

	check_int(run_job(q, "worked", 0), 0);
	check_int(submit(q, "closed", 0), 0);
	fail(q, "closed", RING_PARK);
	check_int(act(q, RING_KEEP, "closed"), 0);
	check_int(run_job(q, "again", 0), 0);
	check_int(submit_with(q, "again", 0, (struct ring_args){.is_again = 1}),
		  0);
	snapshot();
	check_int(rare_of(q, "worked")->closer, 0);
	check_int(rare_of(q, "closed")->closer, keeps ? w.uid + 1 : 0);
	check_int(rare_of(q, "again")->n_earlier_attempts, keeps ? 1 : 0);
	check_int(act(q, RING_RETRY, "closed"), 0);
	check_int(rare_of(q, "closed")->closer, 0);
	check_int(rare_of(q, "closed")->n_earlier_attempts, keeps ? 1 : 0);
	world_end(what);
}

/* Run an item, and move it to done/ with args. Returns its closer. */
static uint32_t closer_of_item(uint32_t q, const char *name,
			       struct ring_args args)
{
	check_int(
		submit_with(q, name, 0, (struct ring_args){.is_batch_item = 1}),
		0);
	check_int(ask(q, (struct ring_op){.type = RING_DEMAND, .token = 1}), 0);
	check(ring_key_is_running(key(q, name)), "the item does not run");
	check_int(ask(q, (struct ring_op){.type = RING_KEEP,
					  .name = name,
					  .id = key(q, name)->id,
					  .args = args}),
		  0);
	return rare_of(q, name)->closer;
}

static void check_items(unsigned level, const char *what)
{
	const struct ring_args report = {.n_submissions = UINT64_MAX};

	world_begin(level, RING_KEEP_S, 1);
	uint32_t q = make_queue("q");

	check_int(closer_of_item(q, "reported", report), 0);
	check_int(closer_of_item(q, "by hand", (struct ring_args){0}),
		  level >= 14 ? w.uid + 1 : 0);
	world_end(what);
}

static void run(uint64_t)
{
	check_items(14, "an item has a closer unless its worker has ended it");
	check_items(13, "below feature level 14, a running item gets none");
	check_level(RING_TRUE_ENDS_LEVEL,
		    "a stored key keeps its closer and its earlier attempts");
	check_level(RING_TRUE_ENDS_LEVEL - 1,
		    "below feature level 13, a key gets neither");
}

int main(int argc, char **argv)
{
	return scratch_run(run, check_seed(argc, argv));
}
