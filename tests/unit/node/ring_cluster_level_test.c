/* SPDX-License-Identifier: MIT */
/* The feature level of several rings: when it rises, and what waits for it. */
#include "ring/run.h"

/* What each host understands, by the first byte of its id; 0: everything. */
static unsigned levels[UINT8_MAX + 1];

static int open_at_level(const struct ring_config *config, uint64_t now_ms,
			 struct ring **out, char *errmsg)
{
	struct ring_config at_level = *config;

	at_level.level = levels[config->id.b[0]];
	return ring_open(&at_level, now_ms, out, errmsg);
}

#define ring_open open_at_level
#include "tests/unit/node/cluster_rig.h"

#define LONG_MS 15000 /* longer than the leader ever waits */

/* Play gossip: tell all rings what host i understands. */
static void publish(int i, unsigned level)
{
	for (int to = 0; to < HOSTS_MAX; to++)
		if (hosts[to].ring != NULL)
			ring_member_level(hosts[to].ring, &hosts[i].id, level);
}

static void restart_at(int i, unsigned level)
{
	kill_host(i);
	levels[i + 1] = level;
	start_host(i);
	wait_until(20, all_ready(3), "ready: %s", status_of(i).reason);
	for (int of = 0; of < 3; of++)
		publish(of, levels[of + 1]);
}

static bool all_at(unsigned level)
{
	for (int i = 0; i < HOSTS_MAX; i++)
		if (hosts[i].ring != NULL && ring_level(hosts[i].ring) != level)
			return false;
	return true;
}

static int claim_flagged(int host)
{
	struct asked a = {.op = {.type = RING_CLAIM,
				 .name = "flagged",
				 .args.flags = RING_FLAG_ONCE}};

	submit(host, &a);
	wait_until(5, a.done, "an answer");
	return a.rc;
}

static void old_cluster(void)
{
	levels[1] = levels[2] = levels[3] = 1;
	new_cluster(3, RING_CLAIMS_ANY);
}

static void test_new(void)
{
	new_cluster(3, RING_CLAIMS_ANY);
	check(all_at(RING_LEVEL), "the highest level");
	check_int(claim_flagged(follower()), 0);
	ok("holes 32: a new cluster begins at the highest feature level");

	levels[4] = 1;
	start_host(3);
	run_for(LONG_MS);
	check_int(status_of(3).health, RING_JOINING);
	check(all_ready(3), "the others serve");
	ok("holes 32: a node below the cluster's feature level does not come "
	   "up");
	end_cluster();
}

static void test_rolling(void)
{
	old_cluster();
	restart_at(0, 2);
	restart_at(1, 2);
	run_for(LONG_MS);
	check(all_at(1), "one member is old");
	uint64_t index = status_of(0).index;

	check_int(claim_flagged(0), -EPROTONOSUPPORT);
	check_int(status_of(0).index, index);
	ok("holes 32: a request that needs a higher level is refused, and is "
	   "not logged");

	restart_at(2, 2);
	wait_until(5, all_at(2), "the level rises");
	check_int(claim_flagged(follower()), 0);
	restart_at(leader(), 2);
	wait_until(5, all_even() && all_at(2), "the level stays");
	ok("holes 32: the feature level rises once every member supports it");
	end_cluster();
}

static void test_dead(void)
{
	old_cluster();
	restart_at(0, 2);
	restart_at(1, 2);
	kill_host(2);
	run_for(LONG_MS);
	check(all_at(1), "a dead member counts");
	for (int i = 0; i < 2; i++)
		ring_member(hosts[i].ring, now_ms(), &hosts[2].id,
			    MEMBER_FORGOTTEN);
	wait_until(5, all_at(2), "the level rises");
	ok("holes 32: a dead member holds the level back until it is "
	   "forgotten");
	end_cluster();
}

static void test_way_back(void)
{
	old_cluster();
	for (int i = 0; i < 3; i++)
		restart_at(i, 2);
	int back = follower();

	run_for(1000);
	check(all_at(1), "not at once");
	publish(back, 1);
	run_for(LONG_MS);
	check(all_at(1), "a member has gone back");
	ok("holes 32: a late report of a downgraded member keeps the level "
	   "from rising");
	end_cluster();
}

static void all(uint64_t seed)
{
	static void (*const tests[])(void) = {test_new, test_rolling, test_dead,
					      test_way_back};

	run_tests(seed, tests, sizeof(tests) / sizeof(*tests));
}

int main(int argc, char **argv)
{
	return scratch_run(all, check_seed(argc, argv));
}
