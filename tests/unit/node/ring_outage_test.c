/* SPDX-License-Identifier: MIT */
/* Outages that must not cost a lease, and deaths in a cluster with a long lease.
 * The rig checks at every instant that no two nodes show the same key.
 *
 * ring_outage_test [SEED]; ONLY=N runs one test, VERBOSE=1 shows the logs. */
#include "ring/common/message.h"
#include "tests/unit/node/cluster_rig.h"

enum {
	N = 3,
	MOUNT_LEASE_MS = 1500,
	BATCH_LEASE_MS = 40000,
	BATCH_NOTICE_MS = 5000,
};

static uint32_t lease_ms;

static void set_lease(struct ring_settings *s)
{
	s->lease_ms = lease_ms;
}

/* Start a cluster in which each node holds a key of its own name. */
static void start(uint32_t ms)
{
	lease_ms = ms;
	tune = set_lease;
	new_cluster(N, RING_CLAIMS_ANY);
	run_for(3000);
	for (int i = 0; i < N; i++)
		check_int(ask(i, RING_CLAIM, hosts[i].name), 0);
}

/* Run for ms, and check that no command would be stopped. */
static void run_undisturbed(uint64_t ms)
{
	uint32_t notice_ms =
		lease_ms == BATCH_LEASE_MS ? BATCH_NOTICE_MS : lease_ms / 5;

	for (uint64_t end_ms = now_ms() + ms; now_ms() < end_ms; turn())
		for (int i = 0; i < N; i++)
			check(ring_keeps_ms(hosts[i].ring, now_ms()) >
					      notice_ms &&
				      hosts[i].n_hidden == 0,
			      "n%d: %s", i, status_of(i).reason);
}

static void unplug(int host)
{
	for (int i = 0; i < N; i++)
		cut[i][host] = cut[host][i] = i != host;
}

static void ride_out(void)
{
	run_undisturbed(30000);
	memset(cut, 0, sizeof(cut));
	run_undisturbed(8000);
	check(all_ready(N), "ready");
}

static void outages(void)
{
	start(BATCH_LEASE_MS);
	unplug(follower());
	ride_out();
	unplug(leader());
	ride_out();
	for (int i = 0; i < N; i++)
		unplug(i);
	ride_out();
	ok("a follower, the leader and all nodes keep their keys for 30 s "
	   "without a network");
	end_cluster();
}

static void lost_leader(void)
{
	start(BATCH_LEASE_MS);
	int lost = leader(), other = follower();

	unplug(lost);
	run_for(2000);
	check_int(ask(other, RING_CLAIM, "meanwhile"), 0);
	run_undisturbed(30000);
	run_for(16000);
	check(who_shows(hosts[lost].name, RING_VIEW_RECOVER) >= 0, "an heir");
	ok("a long lease delays only the keys of a lost leader, not its "
	   "replacement");
	end_cluster();
}

static void silent_node(void)
{
	start(BATCH_LEASE_MS);
	int one = follower();

	hosts[one].deaf_kind = MESSAGE_LEASE;
	run_for(70000);
	check(who_shows(hosts[one].name, RING_VIEW_RECOVER) < 0, "too early");
	run_for(7000);
	check(who_shows(hosts[one].name, RING_VIEW_RECOVER) >= 0, "an heir");
	ok("holes 7: a live node is declared down 30 s after its long lease "
	   "expires");
	end_cluster();
}

static void slow_disks(void)
{
	for (unsigned set = 1; set < 1U << N; set++) {
		struct asked a;

		start(MOUNT_LEASE_MS);
		for (int i = 0; i < N; i++)
			if ((set >> i & 1) != 0)
				hosts[i].disk_busy_ms =
					now_ms() + 5000 -
					check_random(&net_seed) % 1000;
		begin(follower(), &a, RING_CLAIM, "slow");
		run_undisturbed(9000);
		check(a.done && all_ready(N), "disks %u", set);
		end_cluster();
	}
	ok("holes 16: no lease expires during a 5 s disk flush on any set of "
	   "nodes");
}

static void hung_disk(void)
{
	struct asked a;

	start(MOUNT_LEASE_MS);
	int old = leader();

	hosts[old].disk_busy_ms = UINT64_MAX;
	begin(follower(), &a, RING_CLAIM, "slow");
	wait_until(10, who_shows(hosts[old].name, RING_VIEW_RECOVER) >= 0,
		   "an heir");
	check(strstr(status_of(old).reason, "disk") != NULL, "%s",
	      status_of(old).reason);
	ok("holes 16: a leader whose disk hangs for good loses its keys, and "
	   "names the disk");
	end_cluster();
}

static void all(uint64_t seed)
{
	static void (*const tests[])(void) = {outages, lost_leader, silent_node,
					      slow_disks, hung_disk};

	run_tests(seed, tests, sizeof(tests) / sizeof(*tests));
}

int main(int argc, char **argv)
{
	return scratch_run(all, check_seed(argc, argv));
}
