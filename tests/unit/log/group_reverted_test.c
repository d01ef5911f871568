/* SPDX-License-Identifier: MIT */
/* Servers that are reverted with their memory, as a virtual machine can be (holes 21).
 * Node 0 leads at first.
 *
 * group_reverted_test [SEED] */
#include "tests/unit/log/group_rig.h"

#define WAIT_MS 40000

static uint64_t next_id = 1;
static struct rig_node snapshot;

/* Commit entries, and give the servers time to tell each other. */
static void write_remembered(void)
{
	rig_write(&next_id, 3, 64);
	rig_run(5000);
}

static void make(unsigned n_voters)
{
	rig.has_witness = true;
	rig_make(n_voters);
	write_remembered();
	check_int(rig_leader(), 0);
}

/* Freeze the server, and let another one continue with a copy of its files. */
static void take_snapshot(unsigned i)
{
	struct rig_node *node = &rig.node[i];
	const size_t len = strlen(node->dir);

	snapshot = *node;
	node->g = NULL;
	rig_copy_state(i, "", "+");
	memcpy(node->dir + len, "+", 2);
	rig_start(i, false);
	write_remembered();
}

static void revert(unsigned i)
{
	rig_kill(i);
	scratch_remove(rig.node[i].dir);
	rig.node[i] = snapshot;
	struct group *g = snapshot.g;

	/* The machine's clock is reverted too, so it notices no silence. */
	for (size_t k = 0; k < g->n_peers; k++)
		g->peers[k]->seen_ms = g->peers[k]->heard_ms = rig.now_ms;
}

static void check_rollbacks(unsigned reverted)
{
	for (unsigned i = 0; i < rig.n; i++)
		check_int(rig_status(i).n_rollbacks > 0, i == reverted);
}

static void test_follower(void)
{
	make(3);
	take_snapshot(2);
	revert(2);
	rig_run(5000);
	check_rollbacks(2);
	check(rig_status(2).is_refuted, "it keeps its log");
	rig_end();
	ok("a reverted follower gives up its log if the others have a leader");
}

static void test_leader(void)
{
	make(3);
	take_snapshot(0);
	revert(0);
	rig_cut_off(0, true);
	for (unsigned i = 0; i < 10; i++)
		check_int(rig_propose(0, next_id++, 64), 0);
	check(rig_status(0).last > rig_status(1).last, "its log is shorter");
	rig_cut_off(0, false);
	for (unsigned ms = 0; ms < WAIT_MS && !rig_status(0).is_moved; ms++)
		rig_turn();
	check(!rig_status(0).is_leader, "it still leads");
	rig_run(10000);
	check_rollbacks(0);
	check(rig_status(0).is_unusable, "it keeps its log");
	rig_end();
	ok("a reverted leader is detected although it has added entries");
}

static void test_no_election(void)
{
	make(3);
	take_snapshot(2);
	rig_cut_off(1, true);
	rig_write(&next_id, 3, 64);
	rig_kill(0);
	revert(2);
	rig_cut_off(1, false);
	rig_run(WAIT_MS);
	check_int(rig_leader(), -1);
	check_rollbacks(2);
	rig_start(0, false);
	rig_wait_leader(WAIT_MS);
	write_remembered();
	check_int(rig.node[1].m.n, 12);
	rig_end();
	ok("a reverted voter elects no leader that lacks committed entries");
}

/* Node 1 passes its pre-vote before node 2 is rolled back, and its disk delays the request
 * for the vote. That request is then the first message that node 2 gets. */
static void test_first_message(void)
{
	make(3);
	rig_copy_state(2, "", "+");
	rig_start(2, false);
	write_remembered();
	write_remembered();
	rig.cut[0][2] = true; /* so that node 1 has the longer log */
	rig_write(&next_id, 3, 64);
	rig_run(100);
	rig.node[1].log_hangs = true;
	rig_kill(0);
	const struct group *g = rig.node[1].g;

	for (unsigned ms = 0; ms < WAIT_MS && !libraft_is_in_vote(g); ms++)
		rig_turn();
	check(libraft_is_in_vote(g), "node 1 asks for no vote");
	rig_kill(2);
	rig_run(100);
	rig_copy_state(2, "+", "");
	rig_start(2, false);
	rig.node[1].log_hangs = false;
	for (unsigned ms = 0; ms < 5000; ms++) {
		rig_turn();
		check(libraft_state(g) != RAFT_LEADER, "elected");
	}
	check_int(rig_status(2).n_rollbacks, 1);
	rig_end();
	ok("a voter learns of its rollback before it is asked for its vote");
}

static void test_two_voters(void)
{
	make(2);
	for (unsigned i = 1; i <= 3; i++) {
		take_snapshot(0);
		revert(0);
		rig_run(WAIT_MS);
		write_remembered();
		rig_wait_equal(WAIT_MS);
		check_int(rig_status(0).n_rollbacks, i);
	}
	rig_end();
	ok("one of two voters is detected each time, and catches up");
}

static void send_as_leader(unsigned to, struct wire_message m)
{
	struct buf b = {0};

	m.from = group_server_id(rig.node[0].g);
	m.to = group_server_id(rig.node[to].g);
	group_wire_encode(&m, &b);
	group_recv(rig.node[to].g, rig.now_ms, &rig.node[0].id, b.base, b.len);
	free(b.base);
}

/* Give a follower a committed entry that the leader has forgotten. Unlike
 * take_snapshot(), this keeps the term. */
static void send_forgotten_entry(unsigned to)
{
	const struct group_status s = rig_status(0);
	struct wire_message m = {.kind = RAFT_APPEND_ENTRIES};
	struct buf terms = {0};
	uint64_t zero = 0;
	struct raft_entry e = {.term = s.term,
			       .type = RAFT_BARRIER,
			       .buf = {.base = &zero, .len = sizeof(zero)}};

	m.raft.append_entries =
		(struct raft_append_entries){.version = 1,
					     .term = s.term,
					     .prev_log_index = s.last,
					     .prev_log_term = s.term,
					     .leader_commit = s.last + 1,
					     .entries = &e,
					     .n_entries = 1};
	send_as_leader(to, m);
	timeline_put_terms(&terms, &rig.node[0].g->timeline.now.terms);
	m = (struct wire_message){.kind = WIRE_TIMELINE};
	m.timeline = (struct wire_timeline){
		.own = s.last + 1, .terms = terms.base, .len = terms.len};
	send_as_leader(to, m);
	free(terms.base);
}

static void test_reused_index(void)
{
	make(2);
	rig_cut_off(0, true);
	send_forgotten_entry(1);
	check_int(rig_propose(0, next_id++, 64), 0);
	rig_run(50);
	rig_cut_off(0, false);
	rig_run(WAIT_MS);
	check_rollbacks(0);
	check(rig_status(0).is_unusable, "it keeps its log");
	check_int(rig.node[0].m.n, rig.node[1].m.n);
	rig_end();
	ok("a reverted leader never applies an entry whose index it has "
	   "reused");
}

static void test_healthy(void)
{
	rig.snapshot_entries = 32;
	rig.trailing_entries = 1;
	make(3);
	rig.loss = rig.repeats = 20;
	for (unsigned round = 0; round < 12; round++) {
		const unsigned i = rig_random(rig.n);

		rig.node[i].paused = true;
		rig_write(&next_id, rig_random(100), 64);
		rig_run(rig_random(5000));
		rig.node[i].paused = false;
		rig_run(rig_random(100));
		check_rollbacks(RIG_NODES);
		rig_kill(i);
		rig_start(i, false);
		write_remembered();
		check_rollbacks(RIG_NODES);
	}
	rig_end();
	ok("a server that is paused, or killed while it catches up, sees no "
	   "rollback");
}

static void body(uint64_t seed)
{
	static void (*const tests[])(void) = {
		test_follower,	   test_leader,	      test_no_election,
		test_two_voters,   test_reused_index, test_healthy,
		test_first_message};

	rig_run_tests(seed, tests, sizeof(tests) / sizeof(tests[0]));
}

int main(int argc, char **argv)
{
	return scratch_run(body, check_seed(argc, argv));
}
