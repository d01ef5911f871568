/* SPDX-License-Identifier: MIT */
/* Elections on disks whose flushes take up to 900 ms (holes 33).
 *
 * group_slow_test [SEED] */
#include "tests/unit/log/group_rig.h"

#define WAIT_MS	 20000
#define N_ROUNDS 100

static uint64_t next_id = 1;

/* Keep the disks busy. */
static void run_and_write(unsigned ms)
{
	for (; ms > 0; ms--) {
		if (rig_leader() >= 0 && rig.now_ms % 50 == 0)
			rig_propose((unsigned)rig_leader(), next_id++, 64);
		rig_turn();
	}
}

static void test_transfer(void)
{
	unsigned n_clean = 0;

	rig_make(3);
	for (unsigned i = 0; i < rig.n; i++)
		rig.node[i].log_delay = 900;
	for (unsigned round = 0; round < N_ROUNDS; round++) {
		run_and_write(3000);
		const unsigned old = rig_wait_leader(WAIT_MS);
		const uint64_t term = rig_status(old).term;

		check_int(group_transfer(rig.node[old].g, rig.now_ms, 0), 0);
		run_and_write(5000);
		const unsigned next = rig_wait_leader(WAIT_MS);

		n_clean += next != old && rig_status(next).term == term + 1;
	}
	/* Three quick flushes can precede slow ones. */
	check(n_clean >= N_ROUNDS * 3 / 4, "%u of %u", n_clean, N_ROUNDS);
	rig_end();
	ok("holes 33: on slow disks, %u of %u handovers take one term", n_clean,
	   N_ROUNDS);
}

static void test_one_slow_flush(void)
{
	rig_make(3);
	run_and_write(1000);
	rig.node[1].log_hangs = true;
	run_and_write(900);
	rig.node[1].log_hangs = false;
	rig_run(5);
	check_int(group_vote_ms(rig.node[1].g), ELECTION_MS);
	rig_end();
	ok("a single slow flush does not lengthen the election timeout");
}

static void test_one_job(void)
{
	rig_make(3);
	rig_run(1000);
	const uint64_t n_votes = rig.node[1].g->n_votes;

	check_int(group_transfer(rig.node[0].g, rig.now_ms,
				 group_server_id(rig.node[2].g)),
		  0);
	rig_run(1000);
	check_int(rig_leader(), 2);
	check(rig_status(1).has_voted, "node 1 has not voted");
	check_int(rig.node[1].g->n_votes_done, n_votes + 1);
	rig_end();
	ok("a new term and the vote in it are written together");
}

static void body(uint64_t seed)
{
	static void (*const tests[])(void) = {
		test_transfer, test_one_slow_flush, test_one_job};

	rig_run_tests(seed, tests, sizeof(tests) / sizeof(tests[0]));
}

int main(int argc, char **argv)
{
	return scratch_run(body, check_seed(argc, argv));
}
