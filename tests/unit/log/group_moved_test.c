/* SPDX-License-Identifier: MIT */
/* Elections with logs that were moved, or restored from a copy (holes 21). Node 0
 * leads at first.
 *
 * group_moved_test [SEED] */
#include "tests/unit/log/group_rig.h"

#define WAIT_MS 40000

static uint64_t next_id = 1;

static void make(unsigned n_voters)
{
	rig_make(n_voters);
	rig_write(&next_id, 3, 64);
	check_int(rig_leader(), 0);
}

static void start_moved(unsigned i)
{
	rig.node[i].is_moved = true;
	rig_start(i, false);
}

static void save(unsigned i)
{
	rig_copy_state(i, "", ".saved");
	rig_start(i, false);
	rig_run(1000);
}

static void restore(unsigned i)
{
	rig_copy_state(i, ".saved", "");
	start_moved(i);
}

/* Let a node that reaches no majority run through several terms. */
static void campaign_in_vain(unsigned i)
{
	uint64_t term = rig_status(i).term;

	check_int(group_campaign(rig.node[i].g, rig.now_ms), 0);
	while (rig_status(i).term < term + 4)
		rig_turn();
	rig_run(10);
}

static void recover_and_end(void)
{
	rig_wait_leader(WAIT_MS);
	rig_write(&next_id, 3, 64);
	rig_wait_equal(WAIT_MS);
	rig_end();
}

/* Stop node 0 with an entry that no other node has. */
static void stop_with_longest_log(void)
{
	rig_cut_off(0, true);
	rig_write(&next_id, 1, 64);
	rig_kill(0);
	rig_cut_off(0, false);
}

static void test_lower_term(void)
{
	make(2);
	stop_with_longest_log();
	campaign_in_vain(1);
	start_moved(0);
	recover_and_end();
	ok("a moved server with the longest log learns a higher term");
}

static void test_higher_term(void)
{
	make(2);
	stop_with_longest_log();
	campaign_in_vain(1);
	rig_kill(1);
	start_moved(1);
	rig_start(0, false);
	recover_and_end();
	ok("a moved server tells its term to the one with the longest log");
}

static void outlast_pre_vote(unsigned n_voters)
{
	make(n_voters);
	if (n_voters == 5) {
		rig_cut_off(
			4,
			true); /* It is not moved, and has the shortest log. */
		rig_write(&next_id, 3, 64);
		rig_kill(3);
	}
	rig_kill(2);
	/* Only node 1 stores this entry. */
	rig.node[0].log_hangs = true;
	rig_write(&next_id, 1, 64);
	rig_kill(0);
	campaign_in_vain(1);
	memset(rig.cut, 0, sizeof(rig.cut));
	for (unsigned i = 0; i < rig.n; i++)
		if (rig.node[i].g == NULL)
			start_moved(i);
	recover_and_end();
}

static void test_past_pre_vote(void)
{
	outlast_pre_vote(5);
	ok("a candidate that is past its pre-vote gets the consent of all");
}

static void test_distant(void)
{
	rig.is_distant = true;
	outlast_pre_vote(3);
	ok("consent to a candidate outlasts the election timeout of distant "
	   "servers");
}

static void test_leader_of_lower_term(void)
{
	make(3);
	rig_cut_off(2, true);
	campaign_in_vain(2);
	rig_kill(2);
	rig_cut_off(2, false);
	start_moved(2);
	rig_run(5000);
	check(rig_status(2).is_refuted, "it still waits");
	rig_end();
	ok("a moved log is given up if the others work in a lower term");
}

/* Node 0 alone has some committed entries, and dies just as all have chosen it. */
static void test_chosen_one_dies(void)
{
	make(3);
	save(1);
	rig_kill(2);
	rig_write(&next_id, 3, 64);
	rig_kill(0);
	restore(1);
	start_moved(2);
	rig_start(0, false);
	for (unsigned ms = 0; ms < WAIT_MS && rig_status(1).is_moved; ms++)
		rig_turn();
	rig_kill(0);
	rig_run(10000);
	check(!rig_status(1).is_moved && !rig_status(2).is_moved, "no consent");
	check_int(rig_leader(), -1);
	rig_start(0, false);
	rig_wait_leader(WAIT_MS);
	rig_write(&next_id, 3, 64);
	rig_wait_equal(WAIT_MS);
	rig_kill(0);
	recover_and_end();
	ok("no restored server is elected until it has caught up");
}

static uint64_t forgotten_term;

static bool expect_no_second_vote(unsigned from, unsigned to, bool bulk,
				  const uint8_t *bytes, size_t len)
{
	struct wire_message m;
	const struct raft_request_vote *own = &m.raft.request_vote;
	const struct raft_request_vote_result *r = &m.raft.request_vote_result;

	(void)to, (void)bulk;
	check_int(group_wire_decode(&m, bytes, len), 0);
	if (from == 1 && m.kind == RAFT_REQUEST_VOTE && !own->pre_vote)
		check(own->term != forgotten_term, "it votes for itself");
	if (from == 1 && m.kind == RAFT_REQUEST_VOTE_RESULT && !r->pre_vote)
		check(r->term != forgotten_term || !r->vote_granted,
		      "it votes");
	group_wire_finish(&m);
	return true;
}

/* Node 1 votes for node 2, and forgets it. Then the candidate stands in that term. */
static void forget_vote(unsigned candidate)
{
	make(3);
	save(1);
	rig_kill(0);
	rig.cut[1][2] = true;
	check_int(group_campaign(rig.node[2].g, rig.now_ms), 0);
	rig_run(20);
	forgotten_term = rig_status(2).term;
	check_int(rig_status(1).term, forgotten_term);
	restore(1);
	start_moved(0);
	rig.cut[1][2] = false;
	rig.on_send = expect_no_second_vote;
	libraft_stand(rig.node[candidate].g);
	rig_wait_leader(WAIT_MS);
	rig_end();
}

static void test_second_vote_for_self(void)
{
	forget_vote(1);
	ok("a restored server does not become a candidate in a term in which "
	   "it has voted");
}

static void test_second_vote(void)
{
	forget_vote(0);
	ok("a restored server does not vote twice in a term");
}

static void body(uint64_t seed)
{
	static void (*const tests[])(void) = {
		test_lower_term,	   test_higher_term,
		test_past_pre_vote,	   test_distant,
		test_leader_of_lower_term, test_chosen_one_dies,
		test_second_vote_for_self, test_second_vote};

	rig_run_tests(seed, tests, sizeof(tests) / sizeof(tests[0]));
}

int main(int argc, char **argv)
{
	return scratch_run(body, check_seed(argc, argv));
}
