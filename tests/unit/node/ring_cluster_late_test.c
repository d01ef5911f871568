/* SPDX-License-Identifier: MIT */
/* Several rings: a request is not carried out when nobody wants it any more.
 * The rig checks at every instant that no two nodes show the same key.
 *
 * ring_cluster_late_test [SEED]; ONLY=N runs one test. */
#include "ring/common/message.h"
#include "tests/unit/node/cluster_rig.h"

/* A node's requests are lost again and again, for longer than their callers
 * wait. Then the leader gets them. */
static void test_late(void)
{
	struct asked finish, claim;

	new_cluster(3, RING_CLAIMS_ANY);
	int f = follower();

	check_int(ask(f, RING_CLAIM, "job"), 0);
	hosts[f].deaf_kind = MESSAGE_ITEMS;
	begin(f, &finish, RING_FINISH, "job");
	begin(f, &claim, RING_CLAIM, "other");
	wait_until(5, finish.done && claim.done, "answers");
	check_int(finish.rc, -ETIMEDOUT);
	check_int(claim.rc, -ETIMEDOUT);
	hosts[f].deaf_kind = 0;
	wait_until(5, is_ready(f), "%s", status_of(f).reason);
	check(shows(f, "job", RING_VIEW_OWNED), "it was finished too late");
	check_int(ask(leader(), RING_CLAIM, "other"), 0);
	ok("a request is not carried out when nobody waits for it any more");
	end_cluster();
}

static uint64_t placement(void)
{
	return status_of(leader()).epoch;
}

static void change_mind(int host)
{
	struct ring *r = hosts[host].ring;

	ring_set_weight(r, now_ms(), 50);
	run_for(CALM_MS / 4);
	ring_set_weight(r, now_ms(), 100);
	run_for(CALM_MS / 4);
	ring_drain(r, now_ms(), true);
	run_for(CALM_MS / 4);
	ring_drain(r, now_ms(), false);
	run_for(10 * CALM_MS);
}

static void test_withdrawn(void)
{
	new_cluster(3, RING_CLAIMS_OWNER);
	uint64_t before = placement();

	change_mind(leader());
	change_mind(follower());
	check_int(placement(), before);
	ring_set_weight(hosts[0].ring, now_ms(), 50);
	wait_until(5, placement() != before, "it is still heard");
	ok("a share that is requested and withdrawn moves nothing");
	end_cluster();
}

/* SWIM works in spite of the cut; so must the lease, the log and requests. */
static void test_cut_from_leader(void)
{
	new_cluster(3, RING_CLAIMS_ANY);
	wait_until(10, status_of(0).n_voters == 3 && all_even(), "voters");
	int f = follower(), l = leader();

	check_int(ask(f, RING_CLAIM, "job"), 0);
	for (int i = 0; i < HOSTS_MAX; i++)
		hosts[i].held_swim = true;
	cut[f][l] = cut[l][f] = true;
	run_for(3000);
	wait_until(5, is_ready(f), "%s", status_of(f).reason);
	check_int(leader(), l);
	check(shows(f, "job", RING_VIEW_OWNED), "it has lost its key");
	check_int(ask(f, RING_CLAIM, "more"), 0);
	check_int(ask(l, RING_CLAIM, "others"), 0);
	wait_until(5, ring_find(hosts[f].ring, "others") != NULL, "it reads");
	ok("a node that is cut off only from the leader works through the "
	   "others");
	end_cluster();
}

/* Only the leader's log says that another node votes, too. That node must vote
 * though it does not know it, or there will never be a leader again. */
static void test_new_voter(void)
{
	new_cluster(3, RING_CLAIMS_ANY);
	check_int(ask(1, RING_CLAIM, "job"), 0);
	for (int i = 0; i < 3; i++) {
		hosts[i].held_swim = true;
		cut[0][i] = cut[i][0] = i > 0;
	}
	run_for(3000);
	memset(cut, 0, sizeof(cut));
	wait_until(10, all_ready(3), "%s", status_of(0).reason);
	ok("a node that became a voter and was cut off at once still votes");
	end_cluster();
}

static bool all_have(const char *name)
{
	for (int i = 0; i < HOSTS_MAX; i++)
		if (hosts[i].ring != NULL &&
		    ring_find(hosts[i].ring, name) == NULL)
			return false;
	return true;
}

/* There are five voters. The others read the log from other nodes. */
static void test_readers(void)
{
	new_cluster(HOSTS_MAX, RING_CLAIMS_ANY);
	wait_until(20, status_of(leader()).n_voters == 5, "five voters");
	for (int i = 0; i < HOSTS_MAX; i++) {
		char name[] = {'k', (char)('0' + i), '\0'};

		check_int(ask(i, RING_CLAIM, name), 0);
		wait_until(5, all_have(name), "all read of %s", name);
	}
	for (int i = 0, n = 0; n < 2; i++)
		if (i != leader()) {
			kill_host(i);
			n++;
		}
	check_int(ask(leader(), RING_CLAIM, "next"), 0);
	wait_until(10, all_have("next"), "all read on");
	check_int(ask(HOSTS_MAX - 1, RING_CLAIM, "last"), 0);
	ok("ten nodes: those that are no servers read and claim through "
	   "others, even if some die");
	end_cluster();
}

static void all(uint64_t seed)
{
	static void (*const tests[])(void) = {test_late, test_withdrawn,
					      test_cut_from_leader,
					      test_new_voter, test_readers};

	run_tests(seed, tests, sizeof(tests) / sizeof(*tests));
}

int main(int argc, char **argv)
{
	return scratch_run(all, check_seed(argc, argv));
}
