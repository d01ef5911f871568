/* SPDX-License-Identifier: MIT */
/* Servers whose machine has booted, so that their disk may have been reverted (holes 21).
 * Node 0 leads at first, node 1 lags, and the last node is the one that is reverted.
 *
 * group_reboot_test [SEED [RUNS]] */
#include "tests/unit/log/group_rig.h"

#define SOON_MS	  10000u
#define MINUTE_MS 60000u

static uint64_t next_id = 1;
static unsigned n_runs;

static void make(unsigned n_voters)
{
	rig.has_witness = true;
	rig_make(n_voters);
	rig_write(&next_id, 3, 64);
	rig_run(100);
	check_int(rig_leader(), 0);
}

static void boot(unsigned i)
{
	rig_kill(i);
	rig.node[i].is_rebooted = true;
	rig_start(i, false);
	rig.node[i].is_rebooted = false;
}

static void kill_all(void)
{
	for (unsigned i = 0; i < rig.n; i++)
		rig_kill(i);
}

static void take_image(unsigned i)
{
	rig_copy_state(i, "", ".image");
	rig_start(i, false);
}

static void expect_no_leader(unsigned ms)
{
	for (; ms > 0; ms--) {
		rig_turn();
		check_int(rig_leader(), -1);
	}
}

/* rig_apply() fails if a new entry replaces one that was committed. */
static void recover_and_end(unsigned ms)
{
	rig_wait_leader(ms);
	rig_write(&next_id, 3, 64);
	rig_wait_equal(SOON_MS);
	rig_end();
}

/* Turn all nodes off. The last one has forgotten entries that the lagging ones lack. */
static void revert_behind_laggards(unsigned n_voters)
{
	make(n_voters);
	for (unsigned i = 1; i <= n_voters / 2; i++)
		rig_kill(i);
	take_image(n_voters - 1);
	rig_run(2000);
	rig_write(&next_id, 20, 64);
	rig_run(3000);
	kill_all();
	rig_copy_state(n_voters - 1, ".image", "");
}

static void test_late_voter(void)
{
	revert_behind_laggards(3);
	boot(1);
	boot(2);
	expect_no_leader(MINUTE_MS - 1000);
	boot(0);
	recover_and_end(SOON_MS);
	ok("holes 21: a reverted voter waits for the one that has its entries");
}

static void test_lost_voter(void)
{
	make(3);
	kill_all();
	boot(1);
	boot(2);
	expect_no_leader(MINUTE_MS - 1000);
	recover_and_end(SOON_MS);
	ok("after a minute, rebooted voters go on without one that is lost");
}

static void test_all_reboot(void)
{
	for (unsigned n = 1; n <= 5; n++) {
		rig_begin(rig.seed);
		make(n);
		kill_all();
		for (unsigned i = 0; i < n; i++)
			boot(i);
		recover_and_end(SOON_MS);
	}
	ok("voters that have all rebooted elect a leader at once");
}

static void test_restart(void)
{
	make(3);
	kill_all();
	rig_start(1, false);
	rig_start(2, false);
	recover_and_end(SOON_MS);
	ok("voters that were only restarted wait for no third one");
}

static void test_follower(void)
{
	make(3);
	const uint64_t server = group_server_id(rig.node[2].g);

	boot(2);
	for (unsigned ms = 0; ms < SOON_MS; ms++) {
		rig_turn();
		check(!rig_status(2).is_refuted, "it gives up its log");
	}
	check(group_server_id(rig.node[2].g) == server, "another server");
	rig_kill(0);
	recover_and_end(SOON_MS);
	ok("a rebooted voter that hears a leader keeps its log, and votes");
}

/* Only a feeder reaches node 2, which needs a snapshot. */
static void test_removed(void)
{
	rig.snapshot_entries = 16;
	rig.trailing_entries = 1;
	make(3);
	const uint64_t server = group_server_id(rig.node[2].g);

	rig_kill(2);
	rig_change(GROUP_REMOVE, 2, server, RING_ROLE_NONE);
	rig_write(&next_id, 80, 80000);
	rig_run(SOON_MS);
	rig.has_readers = true;
	boot(2);
	recover_and_end(SOON_MS);
	ok("a voter that was removed while it was off follows at once");
}

/* Node 2 hears node 0 lead, but gets none of its entries before node 0 dies. */
static void test_leader_dies(void)
{
	revert_behind_laggards(3);
	rig_start(0, false);
	const struct group_status s = rig_status(0);
	struct wire_message m = {.from = group_server_id(rig.node[0].g),
				 .kind = RAFT_APPEND_ENTRIES};
	struct buf b = {0};

	rig_kill(0);
	boot(2);
	m.to = group_server_id(rig.node[2].g);
	m.raft.append_entries =
		(struct raft_append_entries){.version = 1,
					     .term = s.term,
					     .prev_log_index = s.last,
					     .prev_log_term = s.term,
					     .leader_commit = s.last};
	group_wire_encode(&m, &b);
	for (unsigned i = 0; i < 25; i++) {
		check_int(rig_status(2).is_moved, i <= 20);
		group_recv(rig.node[2].g, rig.now_ms, &rig.node[0].id, b.base,
			   b.len);
		rig_run(100);
	}
	free(b.base);
	rig_start(1, false);
	expect_no_leader(SOON_MS);
	boot(0);
	recover_and_end(SOON_MS);
	ok("a rebooted voter elects nobody who lacks what its leader has "
	   "committed");
}

static void run_and_write(unsigned ms)
{
	for (; ms > 0; ms--) {
		if (rig_leader() >= 0 && ms % 50 == 0)
			rig_propose((unsigned)rig_leader(), next_id++, 64);
		rig_turn();
	}
}

static void draw_disks(void)
{
	for (unsigned i = 0; i < rig.n; i++)
		rig.node[i].log_delay = rig_random(2) * rig_random(300);
}

static void test_any_order(void)
{
	for (unsigned run = 0; run < n_runs; run++) {
		rig_begin(rig.seed);
		revert_behind_laggards(run % 2 == 0 ? 3 : 5);
		draw_disks();
		const uint64_t n_committed = rig.last_index;

		for (unsigned step = 0; step < 12; step++) {
			const unsigned i = rig_random(rig.n);

			if (rig_random(4) == 0)
				rig_kill(i);
			else
				boot(i);
			run_and_write(rig_random(3000));
		}
		for (unsigned i = 0; i < rig.n; i++)
			if (rig.node[i].g == NULL)
				boot(i);
		const unsigned leader = rig_wait_leader(2 * SOON_MS);

		check(rig.node[leader].m.applied >= n_committed, "run %u", run);
		rig_end();
	}
	ok("%u runs: nothing is lost, in whatever order the machines boot",
	   n_runs);
}

/* Start nodes 1 and 2 as if their minute had passed. Returns the one that they elect,
 * before it has committed anything. */
static unsigned elect_without_first(unsigned candidate)
{
	rig_start(1, false);
	rig_start(2, false);
	rig_run(100);
	libraft_stand(rig.node[candidate].g);
	for (unsigned ms = 0; ms < 2 * SOON_MS; ms++) {
		for (unsigned i = 1; i <= 2; i++)
			if (libraft_state(rig.node[i].g) == RAFT_LEADER)
				return i;
		rig_turn();
	}
	check(false, "nobody is elected");
	return 0;
}

static void test_overruled(void)
{
	revert_behind_laggards(3);
	check_int(elect_without_first(1), 1);
	rig_kill(2);
	rig_start(0, false);
	rig_run(SOON_MS);
	check_int(rig_leader(), 0);
	recover_and_end(SOON_MS);
	ok("holes 21: committed entries win over uncommitted ones of a later "
	   "term");
}

/* The reverted node leads, commits n_entries after its barrier, and ends. Then node 0
 * arrives. Returns what node 1 has committed. */
static uint64_t lead_and_exit(unsigned n_entries)
{
	revert_behind_laggards(3);
	rig.may_fork = true;
	check_int(elect_without_first(2), 2);
	rig_wait_leader(SOON_MS);
	rig_write(&next_id, n_entries, 64);
	rig_run(1000);
	const struct group_status s = rig_status(1);

	check_int(s.committed, s.last);
	rig_kill(2);
	rig_start(0, false);
	return s.committed;
}

static void test_committed_barrier(void)
{
	lead_and_exit(0);
	rig.may_fork = false;
	check_int(rig_wait_leader(2 * SOON_MS), 0);
	recover_and_end(SOON_MS);
	ok("holes 21: committed entries win over a committed barrier");
}

static void test_committed_change(void)
{
	const uint64_t committed = lead_and_exit(1);

	expect_no_leader(3 * SOON_MS);
	check_int(rig_status(1).committed, committed);
	rig_end();
	ok("a committed change is never forgotten");
}

/* Node 0 arrives after the minute, at about the time at which the others elect a leader
 * without it. */
static void test_too_late(void)
{
	for (unsigned run = 0; run < 4 * n_runs; run++) {
		rig_begin(rig.seed);
		revert_behind_laggards(3);
		draw_disks();
		rig.may_fork = true;
		elect_without_first(1 + rig_random(2));
		run_and_write(rig_random(2) * rig_random(600));
		const unsigned first = rig_random(3);

		if (first != 0)
			rig_kill(first);
		rig_start(0, false);
		run_and_write(rig_random(2000));
		if (first != 0)
			rig_start(first, false);
		run_and_write(SOON_MS);
		rig_wait_leader(2 * SOON_MS);
		rig_end();
	}
	ok("%u runs: with all voters running, there is a leader in the end",
	   4 * n_runs);
}

static void body(uint64_t seed)
{
	static void (*const tests[])(void) = {
		test_late_voter,	test_lost_voter,
		test_all_reboot,	test_restart,
		test_follower,		test_removed,
		test_leader_dies,	test_any_order,
		test_overruled,		test_too_late,
		test_committed_barrier, test_committed_change};

	rig_run_tests(seed, tests, sizeof(tests) / sizeof(tests[0]));
}

int main(int argc, char **argv)
{
	n_runs = argc > 2 ? (unsigned)strtoul(argv[2], NULL, 10)
			  : check_times(10);
	return scratch_run(body, check_seed(argc, argv));
}
