/* SPDX-License-Identifier: MIT */
/* Several rings: keys move while their holders live (holes 4). The rig checks
 * at every instant that no two nodes show the same key.
 *
 * ring_cluster_moves_test [SEED] */
#include "tests/unit/node/cluster_rig.h"

enum {
	HANDOVER_MS = 1000,
	NAMES = 40,
	MANY_KEYS = 120,
	CLAIMS_MAX = 4 * MANY_KEYS, /* for claim_many() */
};

static size_t n_in(int host, enum ring_view view)
{
	return ring_count(hosts[host].ring, view);
}

/* Claim all of the NAMES names that host may claim. */
static size_t claim_own(int host)
{
	char name[16];
	size_t n = 0;

	for (int i = 0; i < NAMES; i++) {
		snprintf(name, sizeof(name), "k%d", i);
		int rc = ask(host, RING_CLAIM, name);

		check(rc == 0 || rc == -EREMOTE, "%s: %d", name, rc);
		n += rc == 0;
	}
	check(n > 0, "some of them");
	return n;
}

static void cut_one(int one, bool off)
{
	for (int i = 0; i < HOSTS_MAX; i++)
		cut[i][one] = cut[one][i] = off && i != one;
}

static const struct ring_node *self_of(int host)
{
	return ring_node(hosts[host].ring, ring_self(hosts[host].ring));
}

static void test_never(void)
{
	handover_ms = 0;
	new_cluster(1, RING_CLAIMS_OWNER);
	claim_own(0);
	start_host(1);
	wait_until(5, n_in(0, RING_VIEW_RELEASE) > 0, "it is asked");
	size_t n = n_in(0, RING_VIEW_RELEASE);

	run_for(2 * HANDOVER_MS);
	check_int(n_in(0, RING_VIEW_RELEASE), n);
	check_int(n_in(0, RING_VIEW_OWNED), NAMES);
	ok("holes 4: a living holder is asked to release a key, and not "
	   "interrupted");
	end_cluster();
}

static void test_handover(void)
{
	handover_ms = HANDOVER_MS;
	new_cluster(1, RING_CLAIMS_OWNER);
	claim_own(0);
	start_host(1);
	wait_until(5, n_in(0, RING_VIEW_RELEASE) > 0, "it is asked");
	size_t n = n_in(0, RING_VIEW_RELEASE);
	uint64_t begin = now_ms();

	wait_until(5, n_in(0, RING_VIEW_RELEASE) == 0, "let go");
	check(now_ms() - begin > HANDOVER_MS - 200, "after %d ms",
	      (int)(now_ms() - begin));
	wait_until(5, n_in(1, RING_VIEW_RECOVER) == n, "at the heir's");
	check_int(n_in(0, RING_VIEW_OWNED), NAMES - n);
	ok("after handover_timeout, keys that are to be released are given up");
	end_cluster();
}

/* The time runs out while the node is cut off. It releases its keys as soon as
 * it can do so again. */
static void test_isolated(void)
{
	handover_ms = HANDOVER_MS + RING_ELECTION_MS; /* outlasts the lease */
	new_cluster(3, RING_CLAIMS_OWNER);
	wait_until(5, status_of(0).n_voters == 3, "three voters");
	int one = follower(), other = (one + 1) % 3, third = (one + 2) % 3;
	size_t n = claim_own(one);

	for (int i = 0; i < 3; i++)
		hosts[i].held_swim = true;
	ring_drain(hosts[one].ring, now_ms(), true);
	wait_until(5, n_in(one, RING_VIEW_RELEASE) == n, "it is asked for all");
	cut_one(one, true);
	run_for(handover_ms + 500);
	check_int(n_in(one, RING_VIEW_OWNED), 0);
	check_int(n_in(other, RING_VIEW_RECOVER), 0);
	check_int(n_in(third, RING_VIEW_RECOVER), 0);
	cut_one(one, false);
	wait_until(10,
		   n_in(other, RING_VIEW_RECOVER) +
				   n_in(third, RING_VIEW_RECOVER) ==
			   n,
		   "let go: %s", status_of(one).reason);
	/* Its keys are hidden already, but counted until it hears of the
	 * commit. */
	wait_until(5, n_in(one, RING_VIEW_OWNED) == 0, "gone here");
	check_int(status_of(one).health, RING_DRAINING);
	ok("holes 4: handover_timeout is counted by the holder, and ends "
	   "inside its lease");
	end_cluster();
}

static void test_drain(void)
{
	handover_ms = 0;
	new_cluster(3, RING_CLAIMS_ANY);
	wait_until(5, status_of(0).n_voters == 3, "three voters");
	for (int i = 0; i < 3; i++) { /* the leader does it, too */
		char name[8];

		snprintf(name, sizeof(name), "d%d", i);
		check_int(ask(i, RING_CLAIM, name), 0);
		ring_drain(hosts[i].ring, now_ms(), true);
		check_int(ask(i, RING_CLAIM, "more"), -EROFS);
		check_int(status_of(i).health, RING_DRAINING);
		wait_until(5, self_of(i)->n_vnodes == 0, "nothing is owned");
		check_int(self_of(i)->weight, 100);
		check_int(ask_note(i, name, "x"), 0);
		check_int(ask(i, RING_FINISH, name), 0);
		check_int(status_of(i).n_voters, 3);
		ring_drain(hosts[i].ring, now_ms(), false);
		check_int(status_of(i).health, RING_READY);
		wait_until(5, self_of(i)->n_vnodes >= 64 / 3, "its part again");
	}
	ok("a node that drains owns and claims nothing, but finishes its keys "
	   "and votes");

	check_int(ring_set_weight(hosts[1].ring, now_ms(), RING_WEIGHT_MAX + 1),
		  -EINVAL);
	check_int(ring_set_weight(hosts[1].ring, now_ms(), 200), 0);
	wait_until(5, self_of(1)->n_vnodes == 32, "half of it");
	ok("a weight can be changed while the node runs");
	end_cluster();
}

static void test_end_work(void)
{
	new_cluster(1, RING_CLAIMS_ANY);
	check_int(ask(0, RING_CLAIM, "held"), 0);
	check_int(ask(0, RING_CLAIM, "offered"), 0);
	check_int(ask(0, RING_RETURN, "offered"), 0);
	ring_end_work(hosts[0].ring, now_ms());
	check_int(status_of(0).health, RING_STOPPING);
	check_int(ask(0, RING_CLAIM, "more"), -EROFS);
	check_int(ask(0, RING_TAKE, "offered"), -EROFS);
	check_int(ask_note(0, "held", "x"), 0);
	check_int(ask(0, RING_FINISH, "held"), 0);
	ok("before its process ends, a node takes no key, but finishes those "
	   "it has");
	end_cluster();
}

static size_t claim_many(int host, size_t n)
{
	static struct ring_op ops[CLAIMS_MAX];
	static char names[CLAIMS_MAX][16];
	struct asked a = {0};

	for (size_t i = 0; i < n; i++) {
		snprintf(names[i], sizeof(names[i]), "%d-%zu", host, i);
		ops[i] = (struct ring_op){.type = RING_CLAIM, .name = names[i]};
	}
	a.req = (struct ring_request){
		.ops = ops, .n_ops = n, .cb = on_asked, .data = &a};
	ring_submit(hosts[host].ring, now_ms(), &a.req);
	wait_until(5, a.done && all_even(), "the claims");
	check_int(a.rc, 0);
	return n;
}

static size_t n_offered(void)
{
	size_t n = 0;

	for (int i = 0; i < HOSTS_MAX; i++)
		if (hosts[i].ring != NULL)
			n += n_in(i, RING_VIEW_RECOVER);
	return n;
}

/* Of five voters, n_dead die together, each with many keys. Returns how many of
 * these had not moved when a claim was answered. */
static size_t lose_many(int n_dead, size_t n_keys)
{
	slice = 1;
	op_timeout_ms = 10 * LEASE_MS;
	new_cluster(5, RING_CLAIMS_ANY);
	wait_until(20, status_of(0).n_voters == 5 && all_even(), "voters");
	int f = (leader() + 1) % 5;
	size_t n = 0, before = 0, n_left = 0;
	struct asked a;

	check_int(ask(f, RING_CLAIM, "job"), 0);
	for (int i = 1; i <= n_dead; i++)
		n += claim_many((f + i) % 5, n_keys);
	for (int i = 1; i <= n_dead; i++)
		kill_host((f + i) % 5);
	wait_until(5, n_offered() > 0, "the first offer");
	uint64_t begin_ms = now_ms();

	begin(f, &a, RING_CLAIM, "meanwhile");
	while (before < n) {
		check(n_offered() <= before + 32, "%zu keys at once",
		      n_offered() - before);
		check(shows(f, "job", RING_VIEW_OWNED), "the lease holds");
		check(now_ms() - begin_ms < op_timeout_ms, "the move ends");
		before = n_offered();
		if (a.done && n_left == 0)
			n_left = n - before;
		turn();
	}
	wait_until(5, a.done, "the claim");
	check_int(a.rc, 0);
	end_cluster();
	return n_left;
}

static void test_many(void)
{
	check(lose_many(1, MANY_KEYS) > MANY_KEYS / 2, "the claim has waited");
	ok("holes 31: while many keys move, claims are committed");
	check(lose_many(2, MANY_KEYS) > MANY_KEYS, "the claim has waited");
	ok("holes 31: the same if two nodes die together");
}

static void test_backlog(void)
{
	slice = 1;
	new_cluster(5, RING_CLAIMS_ANY);
	wait_until(20, status_of(0).n_voters == 5 && all_even(), "voters");
	int late = (leader() + 1) % 5, dead = (late + 1) % 5;
	size_t n = claim_many(dead, 4 * MANY_KEYS);

	check_int(ask(late, RING_CLAIM, "job"), 0);
	kill_host(dead);
	wait_until(5, n_offered() > 0, "the first offer");
	hosts[late].stopped = hosts[late].held_swim = true;
	wait_until(5, status_of(leader()).index > status_of(late).index + 64,
		   "it falls behind");
	hosts[late].stopped = false;
	for (uint64_t end_ms = now_ms() + 5000; n_offered() < n;) {
		uint64_t before = status_of(late).index;

		turn();
		check(status_of(late).index <= before + 16, "%d steps at once",
		      (int)(status_of(late).index - before));
		check(now_ms() < end_ms, "it catches up");
	}
	check(shows(late, "job", RING_VIEW_OWNED), "it keeps its key");
	ok("holes 31: a follower applies a backlog of steps a few at a time");
	end_cluster();
}

static void restart_with_many(int n_hosts)
{
	slice = 1;
	new_cluster(n_hosts, RING_CLAIMS_ANY);
	wait_until(20, (int)status_of(0).n_voters == n_hosts, "voters");
	size_t n = claim_many(0, MANY_KEYS);

	hosts[0].same_host = true;
	kill_host(0);
	start_host(0);
	wait_until(20, n_in(0, RING_VIEW_OWNED) > 0 || n_offered() == n,
		   "all are offered");
	check_int(n_in(0, RING_VIEW_OWNED), 0);
	wait_until(20, is_ready(0), "ready");
	end_cluster();
}

static void test_many_restarted(void)
{
	restart_with_many(1);
	restart_with_many(3);
	ok("holes 31: a node never shows what its former life has held");
}

static void all(uint64_t seed)
{
	static void (*const tests[])(void) = {
		test_never,   test_handover,	  test_isolated,
		test_drain,   test_end_work,	  test_many,
		test_backlog, test_many_restarted};

	run_tests(seed, tests, sizeof(tests) / sizeof(*tests));
}

int main(int argc, char **argv)
{
	return scratch_run(all, check_seed(argc, argv));
}
