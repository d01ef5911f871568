/* SPDX-License-Identifier: MIT */
/* The workarounds in ring/log/libraft.c that random faults rarely reach. Node 1 is
 * partitioned from two other voters, and the tests send it messages in their name.
 *
 * libraft_test [SEED] */
#include "tests/unit/log/group_rig.h"

static uint64_t next_id = 1;
static unsigned sender;		   /* of deliver(); node 0 leads */
static struct group_status before; /* of node 1, when the partition began */
static struct raft_append_entries_result answer; /* its latest */

static bool record_answer(unsigned from, unsigned to, bool bulk,
			  const uint8_t *bytes, size_t len)
{
	struct wire_message m;

	(void)to, (void)bulk;
	check_int(group_wire_decode(&m, bytes, len), 0);
	if (from == 1 && m.kind == RAFT_APPEND_ENTRIES_RESULT)
		answer = m.raft.append_entries_result;
	group_wire_finish(&m);
	return true;
}

static void make(void)
{
	sender = 0;
	rig_make(3);
	rig_write(&next_id, 3, 64);
	rig_cut_off(1, true);
	rig.on_send = record_answer;
	before = rig_status(1);
	check_int(before.committed, before.last);
}

static void deliver(struct wire_message *m)
{
	struct buf b = {0};

	m->from = group_server_id(rig.node[sender].g);
	m->to = group_server_id(rig.node[1].g);
	group_wire_encode(m, &b);
	group_recv(rig.node[1].g, rig.now_ms, &rig.node[sender].id, b.base,
		   b.len);
	free(b.base);
}

static void send_entry(uint64_t leader_term, uint64_t index, uint64_t term)
{
	uint64_t zero = 0;
	struct raft_entry e = {.term = term,
			       .type = RAFT_BARRIER,
			       .buf = {.base = &zero, .len = sizeof(zero)}};

	deliver(&(struct wire_message){
		.kind = RAFT_APPEND_ENTRIES,
		.raft.append_entries = {.version = 1,
					.term = leader_term,
					.prev_log_index = index - 1,
					.prev_log_term =
						index > 1 ? before.term : 0,
					.entries = &e,
					.n_entries = 1}});
}

static void test_committed_conflict(void)
{
	make();
	send_entry(before.term + 1, before.last, before.term);
	check(!rig_status(1).failed, "the same entry is no conflict");
	send_entry(before.term + 1, before.last, before.term + 1);
	struct group_status s = rig_status(1);

	check(s.failed, "it continues");
	check(strstr(s.errmsg, "the leader has a different one"), "%s",
	      s.errmsg);
	rig_end();
	ok("libraft 1: a conflict with a committed entry stops the server");
}

/* A second leader replaces the entry, and a third one brings it back. */
static void test_replaced_while_written(void)
{
	make();
	uint64_t index = before.last + 1;

	send_entry(before.term, index, before.term);
	send_entry(before.term + 1, index, before.term + 1);
	send_entry(before.term + 2, index, before.term);
	rig_run(10);
	check_int(answer.last_log_index, index);
	rig_kill(1);
	rig_start(1, false);
	check_int(libraft_term_at(rig.node[1].g, index), before.term);
	send_entry(before.term + 3, index, before.term + 1);
	check_int(libraft_term_at(rig.node[1].g, index), before.term + 1);
	rig_end();
	ok("libraft 2: an entry is replaced only after it was written");
}

static void grant_pre_vote(uint64_t term)
{
	deliver(&(struct wire_message){
		.kind = RAFT_REQUEST_VOTE_RESULT,
		.raft.request_vote_result = {.version = 2,
					     .term = term,
					     .vote_granted = true,
					     .pre_vote = true}});
}

static void test_late_pre_vote(void)
{
	make();
	rig_run(2000);
	grant_pre_vote(before.term);
	check_int(rig_status(1).term, before.term);
	grant_pre_vote(before.term + 1);
	check_int(rig_status(1).term, before.term + 1);
	rig_end();
	ok("libraft 8: a late answer to an earlier pre-vote starts no "
	   "election");
}

static void test_old_term_of_leader(void)
{
	make();
	send_entry(before.term, before.last, before.term);
	answer = (struct raft_append_entries_result){0};
	send_entry(before.term - 1, before.last, before.term - 1);
	check_int(answer.term, 0);
	rig_end();
	ok("the leader gets no refusal of what it sent in an earlier term");
}

static void test_old_term(void)
{
	make();
	sender = 2;
	for (uint64_t index = 1; index <= before.last; index++) {
		answer = (struct raft_append_entries_result){0};
		send_entry(before.term - 1, index, before.term - 1);
		check(answer.rejected != 0, "it is not refused");
		check_int(answer.last_log_index, before.last);
	}
	rig_end();
	ok("libraft 15: entries of an old term are refused, with the last "
	   "index");
}

static void *fail_once(void *data, size_t size)
{
	(void)data, (void)size;
	raft_heap_set_default();
	return NULL;
}

static void test_refused_change(void)
{
	make();
	struct group *g = rig.node[0].g;
	uint64_t server = group_server_id(rig.node[1].g);
	struct raft_heap heap = *raft_heap_get();

	heap.malloc = fail_once;
	raft_heap_set(&heap);
	check_int(group_change(g, rig.now_ms, GROUP_TO_SPARE, server, NULL),
		  -EINVAL);
	check_int(group_change(g, rig.now_ms, GROUP_TO_SPARE, server, NULL), 0);
	rig_end();
	ok("libraft 16: a change that has failed does not block the next one");
}

static void test_second_leader(void)
{
	rig_make(3);
	rig_write(&next_id, 3, 64);
	check_int(group_campaign(rig.node[1].g, rig.now_ms), 0);
	rig_run(1000);
	rig_write(&next_id, 1, 64);
	before = rig_status(1);
	check(before.is_leader, "node 1 does not lead");
	send_entry(before.term, before.last + 1, before.term);
	check_int(rig_status(1).last, before.last);
	rig_write(&next_id, 1, 64);
	check(rig_status(1).is_leader, "it has stepped down");
	send_entry(before.term + 1, before.last + 1, before.term);
	check(!rig_status(1).is_leader, "it ignores a later term");
	rig_end();
	ok("libraft 18: a leader ignores another leader of its own term");
}

static unsigned n_copies;

static bool count_copies(unsigned from, unsigned to, bool bulk,
			 const uint8_t *bytes, size_t len)
{
	struct wire_message m;

	(void)from, (void)to, (void)bulk;
	check_int(group_wire_decode(&m, bytes, len), 0);
	n_copies += m.kind == RAFT_INSTALL_SNAPSHOT;
	group_wire_finish(&m);
	return true;
}

static void test_slow_copy(void)
{
	rig.snapshot_entries = 32;
	rig.trailing_entries = 1;
	make();
	rig_write(&next_id, 100, 10000);
	rig_run(3000);
	rig.bulk_bytes_per_ms = 300;
	rig.on_send = count_copies;
	rig_cut_off(1, false);
	for (unsigned i = 0; i < 100; i++)
		rig_write(&next_id, 1, 64);
	rig_wait_equal(10000);
	check_int(n_copies, 1);
	rig_end();
	ok("libraft 6: rejected heartbeats do not restart a slow copy");
}

/* Node 1 acknowledges entries, and returns without them under the same leader. */
static void lose_entries(unsigned n_lost, unsigned n_later)
{
	const uint64_t term = rig_status(0).term;

	rig_copy_state(1, "", ".saved");
	rig_start(1, false);
	rig_write(&next_id, n_lost, 64);
	rig_wait_equal(10000);
	rig_run(100);
	rig_copy_state(1, ".saved", "");
	rig_write(&next_id, n_later, 64);
	rig_start(1, false);
	rig_wait_equal(10000);
	check_int(rig_status(0).term, term);
}

static void test_lost_entries(void)
{
	rig.snapshot_entries = 32;
	rig.trailing_entries = 8;
	rig_make(3);
	lose_entries(1, 0);
	lose_entries(3, 3);
	lose_entries(100, 0);
	lose_entries(1, 100);
	rig_end();
	ok("libraft 19: a follower gets the entries again that it has lost");
}

static void test_late_rejection(void)
{
	rig.snapshot_entries = 32;
	rig.trailing_entries = 8;
	rig_make(3);
	rig_write(&next_id, 3, 64);
	check_int(group_campaign(rig.node[1].g, rig.now_ms), 0);
	rig_run(1000);
	rig_write(&next_id, 100, 64);
	rig_run(3000);
	rig_kill(2);
	before = rig_status(1);
	check(before.is_leader, "node 1 does not lead");
	n_copies = 0;
	rig.on_send = count_copies;
	deliver(&(struct wire_message){
		.kind = RAFT_APPEND_ENTRIES_RESULT,
		.raft.append_entries_result = {.version = 2,
					       .term = before.term,
					       .rejected = 2,
					       .last_log_index = 1}});
	rig_write(&next_id, 1, 64);
	rig_run(200);
	check_int(rig_status(1).committed, before.last + 1);
	check_int(n_copies, 0);
	rig_end();
	ok("libraft 19: a late rejection causes no copy of the store");
}

static void body(uint64_t seed)
{
	static void (*const tests[])(void) = {
		test_committed_conflict, test_replaced_while_written,
		test_late_pre_vote,	 test_old_term,
		test_refused_change,	 test_second_leader,
		test_slow_copy,		 test_lost_entries,
		test_late_rejection,	 test_old_term_of_leader};

	rig_run_tests(seed, tests, sizeof(tests) / sizeof(tests[0]));
}

int main(int argc, char **argv)
{
	return scratch_run(body, check_seed(argc, argv));
}
