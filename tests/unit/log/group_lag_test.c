/* SPDX-License-Identifier: MIT */
/* A peer that falls behind in a burst of large entries, in virtual time. */
#include "tests/unit/log/group_rig.h"

#define ENTRY_BYTES (1u << 20)

/* Return whether node needs a copy of the store if n large entries reach it
 * late. */
static bool needs_copy(unsigned node, unsigned n)
{
	uint64_t next_id = 1;

	rig_write(&next_id, 1, 64);
	rig_wait_equal(5000);
	rig_run(2000);
	unsigned n_resets = rig.node[node].n_resets;

	for (unsigned from = 0; from < rig.n;
	     from++) /* the lane for bulk data */
		rig.lane_ms[from][node][1] = rig.now_ms + 1000;
	rig_write(&next_id, n, ENTRY_BYTES);
	rig_wait_equal(60000);
	return rig.node[node].n_resets > n_resets;
}

static unsigned make_follower(void)
{
	rig_make(3);
	return (rig_wait_leader(1000) + 1) % 3;
}

static void test_voter(void)
{
	check(!needs_copy(make_follower(), 16), "the log was cut");
	ok("log entries are retained for a lagging but responsive voter");
	rig_end();
}

static void test_reader(void)
{
	rig.has_readers = true;
	rig_make(3);
	rig_add(false);
	check(!needs_copy(3, 16), "the log was cut");
	ok("log entries are retained for a lagging reader");
	rig_end();
}

static void test_bound(void)
{
	check(needs_copy(make_follower(), 80), "the log grows without a bound");
	ok("at most 64 MiB of log are retained for a lagging node");
	rig_end();
}

static void body(uint64_t seed)
{
	static void (*const tests[])(void) = {test_voter, test_reader,
					      test_bound};

	for (size_t i = 0; i < sizeof(tests) / sizeof(tests[0]); i++) {
		rig_begin(seed + i);
		rig.trailing_entries = 1024;
		tests[i]();
	}
}

int main(int argc, char **argv)
{
	return scratch_run(body, check_seed(argc, argv));
}
