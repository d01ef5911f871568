/* SPDX-License-Identifier: MIT */
/* Some followers get small entries a moment later (ring/log/send.c). That
 * must not delay what depends on their logs.
 *
 * group_later_test [SEED] */
#include "tests/unit/log/group_rig.h"

static uint64_t next_id = 1;

static unsigned make(unsigned n)
{
	rig_make(n);
	rig.delay_ms = 0;
	rig_run(500);
	return rig_wait_leader(100);
}

/* Get the time that a commit takes on average, in tenths of a millisecond. */
static unsigned commit_time(unsigned l, int asker)
{
	enum {
		ENTRIES = 50
	};
	unsigned ms = 0;

	for (unsigned i = 0; i < ENTRIES; i++) {
		uint64_t applied = rig_status(l).applied;

		if (asker >= 0)
			group_expect(rig.node[l].g, rig.now_ms,
				     &rig.node[asker].id);
		check_int(rig_propose(l, next_id++, 64), 0);
		for (; rig_status(l).applied == applied; ms++)
			rig_turn();
		rig_run(25);
	}
	return ms * 10 / ENTRIES;
}

/* One node's disk is slow. A commit needs the two others, and should not wait
 * for that one. */
static void test_slow_disk(void)
{
	static const char *const names[] = {"the leader", "a follower",
					    "the other follower"};

	for (unsigned i = 0; i < 3; i++) {
		unsigned l = make(3), slow = (l + i) % 3;
		unsigned healthy = commit_time(l, -1);

		rig.node[slow].log_delay = 15;
		for (int asks = 0; asks < 2; asks++) {
			unsigned took = commit_time(l, asks ? (int)slow : -1);

			printf("# %s has a slow disk%s: %u.%u ms, not %u.%u\n",
			       names[i], asks ? ", and asks" : "", took / 10,
			       took % 10, healthy / 10, healthy % 10);
			check(took <= healthy + 10, "the others wait for it");
		}
		rig_end();
		rig_begin(rig.seed);
	}
	ok("if one disk is slow, the other nodes soon commit without it");
}

static void test_hand_over(void)
{
	unsigned l = make(3);

	for (unsigned i = 0; i < 20; i++) {
		for (unsigned n = rig_random(10); n > 0; n--) {
			check_int(rig_propose(l, next_id++, 64), 0);
			rig_turn();
		}
		check_int(group_transfer(rig.node[l].g, rig.now_ms, 0), 0);
		rig_run(50);
		check(rig_wait_leader(1) != l, "it leads still");
		l = rig_wait_leader(1);
		rig_run(200);
	}
	ok("leadership is handed over at once, even to a server that lacks the "
	   "last entries");
	rig_end();
}

static void body(uint64_t seed)
{
	static void (*const tests[])(void) = {test_slow_disk, test_hand_over};

	rig_run_tests(seed, tests, sizeof(tests) / sizeof(tests[0]));
}

int main(int argc, char **argv)
{
	return scratch_run(body, check_seed(argc, argv));
}
