/* SPDX-License-Identifier: MIT */
/* Several rings in virtual time: dead members retire, and dead voters expire.
 *
 * ring_cluster_absent_test [SEED]; ONLY=N runs one test. */
#include "ring/absent.h"
#include "tests/unit/node/cluster_rig.h"

#define MINUTE_MS UINT64_C(60000)
#define HOUR_MS	  (60 * MINUTE_MS)

/* Do all running nodes have this verdict on the host? */
static bool all_say(int host, enum ring_retirement want)
{
	for (int i = 0; i < HOSTS_MAX; i++)
		if (hosts[i].ring != NULL &&
		    ring_retirement(hosts[i].ring, &hosts[host].id) != want)
			return false;
	return true;
}

static void hold_verdict(int host, enum ring_retirement want, uint64_t ms)
{
	for (uint64_t end_ms = now_ms() + ms; now_ms() < end_ms; turn())
		check(all_say(host, want), "the verdict on n%d stays %d", host,
		      (int)want);
}

static bool votes(int host)
{
	struct gossip_id ids[HOSTS_MAX];
	int asked = leader();
	size_t n =
		asked < 0 ? 0 : ring_voters(hosts[asked].ring, ids, HOSTS_MAX);

	while (n > 0 && host_of(&ids[n - 1]) != host)
		n--;
	return n > 0;
}

static void await_voters(uint32_t n_voters, uint32_t n_tolerated)
{
	wait_until(30,
		   leader() >= 0 && all_ready(HOSTS_MAX) &&
			   status_of(leader()).n_voters == n_voters &&
			   status_of(leader()).n_tolerated == n_tolerated,
		   "%u voters tolerate %u", n_voters, n_tolerated);
}

static void start_cluster(int n_nodes, bool elastic, uint32_t expect)
{
	uint32_t n_voters = n_nodes < 5 ? 3 : 5;

	is_elastic = elastic;
	n_expected = expect;
	new_cluster(n_nodes, RING_CLAIMS_ANY);
	await_voters(n_voters, n_voters / 2);
}

static int kill_one(bool is_voter)
{
	int host = 0;

	while (hosts[host].ring == NULL || votes(host) != is_voter)
		host++;
	kill_host(host);
	run_for(UINT64_C(5) * LEASE_MS);
	return host;
}

/* Gossip reports a former member as dead, without having seen it alive. */
static void start_knowing(int host, int dead)
{
	start_host(host);
	say(&hosts[host], dead, true);
}

static void restart_all(int dead)
{
	for (int i = 0; i < HOSTS_MAX; i++) {
		if (hosts[i].ring == NULL)
			continue;
		kill_host(i);
		start_knowing(i, dead);
		run_for(50);
	}
}

static void skip_25_hours(void)
{
	clock_ms += 25 * HOUR_MS;
	run_for(20000);
}

static void test_replaced(void)
{
	start_cluster(3, false, 0);
	int old = kill_one(true);

	hold_verdict(old, RING_NOT_RETIRED, 2000);
	memcpy(hosts[3].name, hosts[old].name, sizeof(hosts[3].name));
	start_knowing(3, old);
	wait_until(20, all_say(old, RING_RETIRED_REPLACED), "it retires");
	check(!votes(old), "it has no vote");
	check(ring_is_keyring_exempt(hosts[3].ring, &hosts[old].id), "exempt");
	await_voters(3, 1);
	kill_host(3);
	hold_verdict(old, RING_RETIRED_REPLACED, 3000);
	restart_all(old);
	await_voters(3, 0);
	check(all_say(old, RING_RETIRED_REPLACED), "also after a restart");
	check(all_say(3, RING_NOT_RETIRED), "its successor is missed");
	ok("a replaced member stays retired when its successor dies");
	end_cluster();
}

static void test_timeout(void)
{
	start_cluster(4, true, 3);
	int old = kill_one(false);

	hold_verdict(old, RING_NOT_RETIRED, MINUTE_MS - 5000);
	run_for(5000);
	check(all_say(old, RING_RETIRED_TIMEOUT), "it retires");
	check(!ring_is_keyring_exempt(hosts[leader()].ring, &hosts[old].id),
	      "it may only be partitioned");
	/* After a full stop, the log's time resumes at its last entry. */
	check_int(ask(leader(), RING_CLAIM, "key"), 0);
	restart_all(old);
	await_voters(3, 1);
	run_for(2000);
	check(all_say(old, RING_RETIRED_TIMEOUT), "a restart needs no minute");
	int voter = kill_one(true);

	hold_verdict(old, RING_RETIRED_TIMEOUT, 2000);
	skip_25_hours();
	check(all_say(voter, RING_NOT_RETIRED), "the dead voter is missed");
	start_host(voter);
	start_host(old);
	await_voters(3, 1);
	kill_host(old);
	hold_verdict(old, RING_NOT_RETIRED, 15000);
	ok("an elastic member retires after a minute, until it returns");
	end_cluster();
}

static void test_missed(bool elastic, uint32_t expect)
{
	start_cluster(4, elastic, expect);
	int old = kill_one(false);

	clock_ms += 2 * MINUTE_MS;
	hold_verdict(old, RING_NOT_RETIRED, 10000);
	start_knowing(4, old);
	await_voters(3, 1);
	run_for(2000);
	check(all_say(old, elastic ? RING_RETIRED_TIMEOUT : RING_NOT_RETIRED),
	      "with a new node");
	end_cluster();
}

static void test_still_missed(void)
{
	test_missed(false, 0);
	ok("without --elastic, time does not retire a member");
	test_missed(true, 4);
	ok("time does not retire a member while fewer nodes than expected are "
	   "up");

	start_cluster(4, true, 0);
	int old = kill_one(false);

	kill_one(true);
	clock_ms += 2 * MINUTE_MS;
	hold_verdict(old, RING_NOT_RETIRED, 10000);
	ok("time does not retire a member while a voter is dead");
	end_cluster();
}

static void test_third_voter(void)
{
	start_cluster(3, false, 0);
	int first = kill_one(true);

	skip_25_hours();
	check(votes(first), "it keeps its vote");
	kill_one(true);
	start_host(first);
	await_voters(3, 0);
	check_int(ask(first, RING_CLAIM, "key"), 0);
	ok("holes 44: after 25 hours, any two of three nodes have a quorum");
	end_cluster();
}

static void test_five_voters(void)
{
	start_cluster(5, false, 0);
	kill_one(true);
	kill_one(true);
	await_voters(5, 0);
	skip_25_hours();
	await_voters(3, 1);
	int third = kill_one(true);

	skip_25_hours();
	check(votes(third), "it keeps its vote");
	for (int i = 0; i < HOSTS_MAX; i++)
		if (hosts[i].ring != NULL)
			ring_member(hosts[i].ring, now_ms(), &hosts[third].id,
				    MEMBER_FORGOTTEN);
	await_voters(2, 0);
	ok("five voters expire down to three, and only `forget` goes further");
	end_cluster();
}

static void all(uint64_t seed)
{
	static void (*const tests[])(void) = {
		test_replaced, test_timeout, test_still_missed,
		test_third_voter, test_five_voters};

	run_tests(seed, tests, sizeof(tests) / sizeof(tests[0]));
}

int main(int argc, char **argv)
{
	return scratch_run(all, check_seed(argc, argv));
}
