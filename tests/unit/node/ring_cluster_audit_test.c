/* SPDX-License-Identifier: MIT */
/* Several rings compare their state hashes. */
#include "ring/replicas.h"
#include "ring/ring.h"

/* The rig must not compare the hashes itself. */
#define ring_hash(r) 0
#include "tests/unit/node/cluster_rig.h"

#define NOTICE_S 5 /* two rounds, and their messages */

/* Flip a bit of the host's state in memory. A second call restores it. */
static void flip(int host)
{
	((struct ring_node *)ring_node(hosts[host].ring, 0))->up_us ^= 1U
								       << host;
}

static bool says(int host, uint32_t n, const char *text)
{
	struct ring_replicas replicas;

	ring_replicas(hosts[host].ring, &replicas);
	return replicas.n_diverged == n &&
	       strstr(replicas.reason, text) != NULL;
}

static bool all_say(uint32_t n, const char *text)
{
	for (int i = 0; i < HOSTS_MAX; i++)
		if (hosts[i].ring != NULL && !says(i, n, text))
			return false;
	return true;
}

static bool all_name(int host)
{
	return all_say(1, hosts[host].name) && all_say(1, "ringfs repair");
}

static void test_each_role(void)
{
	new_cluster(HOSTS_MAX, RING_CLAIMS_ANY);
	run_for(5000);
	for (int i = 0; i < HOSTS_MAX; i++) {
		flip(i);
		wait_until(NOTICE_S, all_name(i), "n%d is named", i);
		flip(i);
		wait_until(NOTICE_S, all_say(0, ""), "n%d is cleared", i);
	}
	ok("holes 41: all nodes name a diverged leader, voter or reader, and "
	   "no other");
	end_cluster();
}

/* Keep several entries in flight, so that the nodes are at different indexes. */
static void keep_busy(uint64_t ms)
{
	struct asked asked[8];
	uint64_t end_ms = now_ms() + ms;

	for (int i = 0; i < 8; i++)
		asked[i].done = true;
	for (int i = 0; now_ms() < end_ms; i = (i + 1) % 8) {
		if (asked[i].done)
			begin(leader(), &asked[i], RING_CLAIM, "busy");
		run_for(2);
	}
	for (int i = 0; i < 8; i++)
		wait_until(5, asked[i].done, "an answer");
}

static void test_busy(void)
{
	new_cluster(HOSTS_MAX, RING_CLAIMS_ANY);
	delay_most_ms = 10;
	keep_busy(5000);
	check(all_say(0, ""), "equal states raise no alarm");
	flip(follower());
	flip(HOSTS_MAX - 1);
	keep_busy(5000);
	check(all_say(2, hosts[HOSTS_MAX - 1].name), "both are named");
	ok("holes 41: hashes are compared while the log grows");
	end_cluster();
}

static void test_tie(void)
{
	new_cluster(3, RING_CLAIMS_ANY);
	wait_until(10, status_of(0).n_voters == 3, "three voters");
	int bad = leader(), absent = follower();

	kill_host(absent);
	flip(bad);
	wait_until(NOTICE_S, all_say(2, "no majority"), "a tie");
	start_host(absent);
	wait_until(2 * NOTICE_S, all_name(bad), "the third voter decides");
	ok("holes 41: no node is blamed without a majority of the voters");

	kill_host(bad);
	run_for(5000);
	check(all_name(bad), "the next leader keeps the verdict");
	wait_until(10, all_say(0, ""), "it expires");
	ok("holes 41: a report of a diverged node survives an election, but "
	   "expires if that node is gone");
	end_cluster();
}

static void all(uint64_t seed)
{
	static void (*const tests[])(void) = {test_each_role, test_busy,
					      test_tie};

	run_tests(seed, tests, sizeof(tests) / sizeof(*tests));
}

int main(int argc, char **argv)
{
	return scratch_run(all, check_seed(argc, argv));
}
