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

static void run(uint64_t)
{
	check_level(RING_TRUE_ENDS_LEVEL,
		    "a stored key keeps its closer and its earlier attempts");
	check_level(RING_TRUE_ENDS_LEVEL - 1,
		    "below feature level 13, a key gets neither");
}

int main(int argc, char **argv)
{
	return scratch_run(run, check_seed(argc, argv));
}
