/* SPDX-License-Identifier: MIT */
/* A process continues the life of the one before (ring/node/succession.c). */
#include "tests/unit/check.h"
#include "tests/unit/node/cluster_rig.h"

/* Let another process take over from host i, which is away for so long. */
static void take_over(int i, uint64_t away_ms)
{
	struct host *h = &hosts[i];

	ring_yield(h->ring, now_ms(), true);
	wait_until(10, ring_is_at_rest(h->ring), "at rest: %s",
		   status_of(i).reason);
	ring_pass_on(h->ring, &h->passed);
	kill_host(i);
	if (away_ms > 0)
		run_for(away_ms);
	start_host(i);
	free(h->passed.base);
	h->passed = (struct buf){0};
}

static uint64_t token_of(int host, const char *name)
{
	const struct ring_key *key = ring_find(hosts[host].ring, name);

	return key != NULL ? key->token : 0;
}

static void begin_cluster(int n)
{
	new_cluster(n, RING_CLAIMS_ANY);
	wait_until(20, all_ready(n), "all are ready");
	for (int i = 0; i < n; i++)
		check_int(ask(i, RING_CLAIM, hosts[i].name), 0);
	wait_until(10, all_even(), "all know the keys");
	run_for(100);
}

/* The first one leads the log at the beginning, so leadership moves as well. */
static void test_in_turn(void)
{
	begin_cluster(3);
	uint64_t token = token_of(0, hosts[0].name);

	for (int round = 0; round < 3; round++)
		for (int i = 0; i < 3; i++) {
			unsigned n_changes = hosts[i].n_changes;

			take_over(i, 0);
			check(shows(i, hosts[i].name, RING_VIEW_OWNED),
			      "%s has its key at once", hosts[i].name);
			ring_tell_changes(hosts[i].ring);
			run_for(300);
			check_int(hosts[i].n_changes, n_changes);
			wait_until(10, is_ready(i), "%s", status_of(i).reason);
		}
	check_int(token_of(1, hosts[0].name), token);
	ok("nodes that are taken over keep their keys, and report no change");
	end_cluster();
}

static void test_changes_meanwhile(void)
{
	begin_cluster(3);
	int i = follower(), other = (i + 1) % 3;
	struct host *h = &hosts[i];

	ring_yield(h->ring, now_ms(), true);
	wait_until(10, ring_is_at_rest(h->ring), "at rest");
	ring_pass_on(h->ring, &h->passed);
	kill_host(i);
	check_int(ask(other, RING_CLAIM, "new"), 0);
	unsigned n_shown = h->shown[RING_VIEW_KEYS];

	start_host(i);
	run_for(300);
	check_int(h->shown[RING_VIEW_KEYS], n_shown);
	ring_tell_changes(h->ring);
	wait_until(10, h->shown[RING_VIEW_KEYS] == n_shown + 1,
		   "the new key is reported");
	check_int(h->n_hidden, 0);
	check_int(ask(i, RING_FINISH, h->name), 0);
	free(h->passed.base);
	h->passed = (struct buf){0};
	ok("changes during a takeover are reported after it, once");
	end_cluster();
}

/* A key that has failed here waits for its back-off, and then for other nodes' workers. */
static void test_failed_key(void)
{
	for (uint64_t wait_ms = 0; wait_ms <= 3000; wait_ms += 500) {
		begin_cluster(3);
		int i = follower();
		struct host *h = &hosts[i];
		const char *name = free_name(i, true);

		ring_set_workers(h->ring, now_ms(), true);
		check_int(ask(i, RING_CLAIM, name), 0);
		check_int(ask(i, RING_GIVE, name), 0);
		run_for(wait_ms);
		check_int(ask(i, RING_CLAIM, "advances the log's clock"), 0);
		bool was_shown = shows(i, name, RING_VIEW_RECOVER);
		unsigned n_changes = h->n_changes;

		take_over(i, 0);
		check_int(shows(i, name, RING_VIEW_RECOVER), was_shown);
		ring_tell_changes(h->ring);
		wait_until(10, shows(i, name, RING_VIEW_RECOVER), "an offer");
		run_for(50);
		check_int(h->n_changes, n_changes + !was_shown);
		end_cluster();
	}
	ok("a failed key keeps its timers in a takeover, and is reported once");
}

static void test_alone(void)
{
	begin_cluster(1);
	for (int round = 0; round < 5; round++) {
		take_over(0, 0);
		ring_tell_changes(hosts[0].ring);
		wait_until(10, shows(0, hosts[0].name, RING_VIEW_OWNED),
			   "it has its key");
	}
	check_int(ask(0, RING_FINISH, hosts[0].name), 0);
	ok("a node without others is taken over, too");
	end_cluster();
}

static void test_too_late(void)
{
	begin_cluster(3);
	take_over(1, 8000);
	wait_until(20, is_ready(1), "%s", status_of(1).reason);
	wait_until(10, who_shows(hosts[1].name, RING_VIEW_RECOVER) >= 0,
		   "its key is offered");
	check(!shows(1, hosts[1].name, RING_VIEW_OWNED), "to one node only");
	ok("a process that takes over too late begins a new life");
	end_cluster();
}

static bool has_all_offers(int host)
{
	return ring_count(hosts[host].ring, RING_VIEW_RECOVER) ==
	       ring_count(hosts[host].ring, RING_VIEW_KEYS);
}

/* After a restart, a node keeps its offers for 5 seconds. Nobody has to wait for
 * that again because the program was replaced later. */
static void test_workers(void)
{
	begin_cluster(3);
	for (int i = 0; i < 3; i++) {
		kill_host(i);
		start_host(i);
		wait_until(20, all_ready(3), "all are ready");
	}
	run_for(5000);
	for (int i = 0; i < 3; i++) {
		take_over(i, 0);
		ring_tell_changes(hosts[i].ring);
		wait_until(10, is_ready(i), "%s", status_of(i).reason);
	}
	check(!has_all_offers(0), "others have some");
	uint64_t begun_ms = now_ms();

	ring_set_workers(hosts[0].ring, begun_ms, true);
	wait_until(10, has_all_offers(0), "its workers get all keys");
	check(now_ms() - begun_ms < 2000, "at once");
	ok("after a takeover, offers go to waiting workers as before");
	end_cluster();
}

static void all(uint64_t seed)
{
	static void (*const tests[])(void) = {
		test_in_turn,  test_changes_meanwhile, test_alone,
		test_too_late, test_workers,	       test_failed_key};

	run_tests(seed, tests, sizeof(tests) / sizeof(*tests));
}

int main(int argc, char **argv)
{
	return scratch_run(all, check_seed(argc, argv));
}
