/* SPDX-License-Identifier: MIT */
/* When and how followers learn that entries are committed.
 *
 * group_commit_test [SEED] */
#include "ring/log/wire.h"
#include "tests/unit/log/group_rig.h"

#define TICK_MS 200 /* see group_impl.h */

static uint64_t next_id = 1;

static void test_soon(void)
{
	unsigned worst = 0;

	rig_make(3);
	rig.delay_ms = 0;
	rig_run(500);
	for (unsigned i = 0; i < 20; i++) {
		unsigned l = rig_wait_leader(100), ms = 0;

		rig_run(50 + rig_random(200));
		/* Half of the time, in the same millisecond as a tick. */
		while (i % 2 &&
		       group_due_ms(rig.node[l].g) != rig.now_ms + TICK_MS)
			rig_turn();
		check_int(rig_propose(l, next_id++, 64), 0);
		while (!(rig_are_equal() &&
			 rig.node[l].m.slot[(next_id - 1) % RIG_SLOTS] ==
				 next_id - 1) &&
		       ms < 100) {
			rig_turn();
			ms++;
		}
		worst = ms > worst ? ms : worst;
	}
	printf("# an isolated entry is applied everywhere after %u ms at "
	       "most\n",
	       worst);
	check(worst <= 12, "%u ms", worst);
	ok("followers apply an isolated entry at once (libraft 14)");
	rig_end();
}

static unsigned n_early; /* messages about an entry not yet applied here */

static void send_now(void *data, const struct gossip_id *to, bool bulk,
		     const void *bytes, size_t len)
{
	const struct rig_node *node = data;
	struct group_status s = rig_status((unsigned)(node - rig.node));

	if (s.is_leader) { /* the others acknowledge */
		check(node->m.applied < s.committed,
		      "the entry was applied before");
		n_early++;
	}
	rig_send(data, to, bulk, bytes, len);
}

static void test_large(void)
{
	rig.send_now = send_now;
	rig_make(3);
	rig.delay_ms = 0;
	rig_run(500);
	for (unsigned i = 0; i < 20; i++) {
		unsigned l = rig_wait_leader(100);
		uint64_t applied = rig_status(l).applied;

		rig_run(rig_random(200));
		n_early = 0;
		check_int(rig_propose(l, next_id++, i % 2 ? 5000 : 50000), 0);
		while (rig_status(l).applied == applied)
			rig_turn();
		check(n_early > 0, "no follower was told before");
	}
	ok("followers hear of a large entry before the leader applies it");
	rig_end();
}

/* The leader commits an entry without f, whose disk is slower, but where a
 * caller waits for it. */
static void test_slow_disk_of_caller(void)
{
	rig_make(3);
	rig.delay_ms = 0;
	rig_run(500);
	unsigned l = rig_wait_leader(100), f = (l + 1) % 3;
	uint64_t before = rig_status(l).applied;

	rig.node[f].log_hangs = true;
	group_expect(rig.node[l].g, rig.now_ms, &rig.node[f].id);
	check_int(rig_propose(l, next_id++, 64), 0);
	while (rig_status(l).applied == before)
		rig_turn();
	group_hurry(rig.node[l].g, &rig.node[f].id);
	rig_run(5);
	check_int(rig_status(f).applied, rig_status(l).applied);
	ok("a caller does not wait for its own node's disk, if others have the "
	   "entry");
	rig_end();
}

/* A node without a vote gets several committed entries in one message. The leader stops
 * before the node has stored them, so no heartbeat follows. */
static void test_burst_without_heartbeat(void)
{
	rig_make(1);
	rig_add(false);
	rig_join(1, false);
	rig_write(&next_id, 1,
		  64); /* two empty machines would be equal at once */
	rig_wait_equal(5000);
	rig.node[1].paused = rig.node[1].log_hangs = true;
	rig_write(&next_id, 40, 64);
	rig_run(TICK_MS);
	rig.node[0].paused = true;
	rig.node[1].paused = false;
	rig_run(20);
	rig.node[1].log_hangs = false;
	rig_run(TICK_MS);
	check_int(rig_status(1).applied, rig_status(0).applied);
	ok("a node applies the entries that it has received without a "
	   "heartbeat");
	rig_end();
}

static unsigned n_sent, n_answers; /* by the leader; by the others */

static bool count_sent(unsigned from, unsigned to, bool bulk,
		       const uint8_t *bytes, size_t len)
{
	(void)to, (void)bulk, (void)bytes, (void)len;
	if ((int)from == rig_leader())
		n_sent++;
	else
		n_answers++;
	return true;
}

static void test_few_messages(void)
{
	enum {
		ENTRIES = 200,
		FOLLOWERS = 2
	};

	rig_make(3);
	rig.delay_ms = 0;
	rig_run(500);
	unsigned l = rig_wait_leader(100);
	uint64_t begin_ms = rig.now_ms;

	rig.on_send = count_sent;
	for (unsigned i = 0; i < ENTRIES; i++) {
		uint64_t applied = rig_status(l).applied;

		check_int(rig_propose(l, next_id++, 64), 0);
		while (rig_status(l).applied == applied)
			rig_turn();
		rig_run(i % 2 * 5); /* then the commit index is told alone */
	}
	unsigned ticks = (unsigned)(rig.now_ms - begin_ms) / TICK_MS + 1;

	rig.on_send = NULL;
	printf("# %.2f messages to each follower per entry\n",
	       (double)n_sent / FOLLOWERS / ENTRIES);
	/* The entry itself, and the commit index if no entry follows soon. */
	check(n_sent <= FOLLOWERS * (2 * ENTRIES + ticks), "%u", n_sent);
	ok("the leader does not answer an answer");
	/* To the entry, to the tick, and perhaps to a notice just behind it. */
	check(n_answers <= FOLLOWERS * (ENTRIES + 2 * ticks), "%u", n_answers);
	ok("a follower does not answer that its last entry is committed");
	rig_end();
}

static unsigned n_entries[RIG_NODES]; /* messages with entries, by receiver */

static bool count_entries(unsigned from, unsigned to, bool bulk,
			  const uint8_t *bytes, size_t len)
{
	struct wire_message m;

	(void)from, (void)bulk;
	check_int(group_wire_decode(&m, bytes, len), 0);
	n_entries[to] += m.kind == RAFT_APPEND_ENTRIES &&
			 m.raft.append_entries.n_entries > 0;
	group_wire_finish(&m);
	return true;
}

/* Propose an entry, and return the only follower that it is sent to at once. */
static unsigned first_of(unsigned l)
{
	unsigned a = (l + 1) % 3, b = (l + 2) % 3;

	memset(n_entries, 0, sizeof(n_entries));
	check_int(rig_propose(l, next_id++, 64), 0);
	check(n_entries[a] + n_entries[b] == 1, "sent to %u and %u",
	      n_entries[a], n_entries[b]);
	return n_entries[a] > 0 ? a : b;
}

/* Let the leader learn how fast its followers are now. */
static void measure_followers(unsigned l)
{
	for (unsigned i = 0; i < 50; i++) {
		check_int(rig_propose(l, next_id++, 64), 0);
		rig_run(30);
	}
}

/* As first_of(), after the disk of node slow has been slow for a while. */
static unsigned first_while_slow(unsigned l, unsigned slow)
{
	rig.node[slow].log_delay = 10;
	measure_followers(l);
	unsigned first = first_of(l);

	rig.node[slow].log_delay = 0;
	return first;
}

static void test_one_is_enough(void)
{
	rig_make(3);
	rig.delay_ms = 0;
	rig_run(500);
	rig.on_send = count_entries;
	unsigned l = rig_wait_leader(100);

	measure_followers(l); /* they joined over a network with delays */
	unsigned first = first_of(l), other = 3 - l - first;

	rig_run(8);
	check(rig_are_equal(), "the other one has not got it");
	check_int(first_of(l), first);
	rig_run(50);
	group_expect(rig.node[l].g, rig.now_ms, &rig.node[other].id);
	check_int(first_of(l), other);
	rig_run(50);
	ok("a small entry goes first to the follower whose caller waits for "
	   "it");

	check_int(first_while_slow(l, first), other);
	check_int(first_while_slow(l, other), first);
	rig_run(50);
	ok("a small entry goes first to the follower that answers sooner");

	rig.cut[first][l] = true;
	for (unsigned i = 0; i < 3; i++) {
		uint64_t applied = rig_status(l).applied;

		first_of(l);
		rig_run(8);
		check(rig_status(l).applied > applied, "entry %u waits", i);
	}
	check_int(first_of(l), other);
	ok("if the first follower does not answer, the other one is asked "
	   "soon");
	rig_end();
}

static void body(uint64_t seed)
{
	static void (*const tests[])(void) = {test_soon,
					      test_large,
					      test_slow_disk_of_caller,
					      test_few_messages,
					      test_one_is_enough,
					      test_burst_without_heartbeat};

	rig_run_tests(seed, tests, sizeof(tests) / sizeof(tests[0]));
}

int main(int argc, char **argv)
{
	return scratch_run(body, check_seed(argc, argv));
}
