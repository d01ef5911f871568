/* SPDX-License-Identifier: MIT */
/* The feature level of several rings: when it rises, what waits for it, and how a log
 * below RING_LEVEL_MIN is opened. */
#include "tests/unit/node/cluster_rig.h"

#include "ring/machine/machine.h"

enum {
	LONG_MS = 15000, /* longer than the leader ever waits */
	OLD_LEVEL = 11,	 /* that of ringfs 1.11.0 */
};

static void start_at(int i, unsigned level)
{
	hosts[i].level = level;
	start_host(i);
}

static void restart_at(int i, unsigned level)
{
	kill_host(i);
	start_at(i, level);
	wait_until(20, all_ready(3), "ready: %s", status_of(i).reason);
}

static bool all_at(unsigned level)
{
	for (int i = 0; i < HOSTS_MAX; i++)
		if (hosts[i].ring != NULL && ring_level(hosts[i].ring) != level)
			return false;
	return true;
}

static void cluster_at(unsigned level)
{
	known_level = level;
	new_cluster(3, RING_CLAIMS_ANY);
	wait_until(20, status_of(0).n_voters == 3 && all_even(), "voters");
}

/* ---- From RING_LEVEL_MIN on ---- */

static void test_new(void)
{
	cluster_at(RING_LEVEL);
	check(all_at(RING_LEVEL), "the highest level");
	ok("holes 32: a new cluster begins at the highest feature level");

	start_at(3, RING_LEVEL - 1);
	run_for(LONG_MS);
	check_int(status_of(3).health, RING_JOINING);
	check(all_ready(3), "the others serve");
	ok("holes 32: a node below the cluster's feature level does not come "
	   "up");
	end_cluster();
}

static void test_rolling(void)
{
	cluster_at(RING_LEVEL_MIN);
	restart_at(0, RING_LEVEL);
	restart_at(1, RING_LEVEL);
	run_for(LONG_MS);
	check(all_at(RING_LEVEL_MIN), "one member is old");
	check_int(ask(0, RING_CLAIM, "k"), 0);
	restart_at(2, RING_LEVEL);
	wait_until(5, all_at(RING_LEVEL), "the level rises");
	restart_at(leader(), RING_LEVEL);
	wait_until(5, all_even() && all_at(RING_LEVEL), "the level stays");
	ok("holes 32: the feature level rises once every member supports it");
	end_cluster();
}

static int submit_batch_item(void)
{
	struct asked a = {.op = {.type = RING_SUBMIT,
				 .name = "item",
				 .args.is_batch_item = 1}};

	submit(0, &a);
	wait_until(5, a.done, "an answer");
	return a.rc;
}

static void test_refused(void)
{
	const struct ring_args args = {.is_batch_item = 1};
	const unsigned needed = machine_op_level(RING_SUBMIT, &args);

	cluster_at(needed - 1);
	run_for(LONG_MS);
	const uint64_t index = status_of(0).index;

	check_int(submit_batch_item(), -EPROTONOSUPPORT);
	check_int(status_of(0).index, index);
	end_cluster();
	cluster_at(needed);
	check_int(submit_batch_item(), 0);
	ok("holes 32: a request that needs a higher level is refused, and is "
	   "not logged");
	end_cluster();
}

/* Return whether another node's forced finish discards the claim of a worker. */
static bool force_discards(unsigned level)
{
	struct asked a = {.op = {.type = RING_FINISH, .name = "k"}};

	cluster_at(level);
	check_int(ask(0, RING_CLAIM, "k"), 0);
	hosts[0].has_workers = true;
	wait_until(5, all_even(), "all have the key");
	a.op.id = ring_find(hosts[1].ring, "k")->id;
	a.req = (struct ring_request){
		.ops = &a.op, .n_ops = 1, .cb = on_asked, .data = &a};
	ring_force(hosts[1].ring, now_ms(), &a.req);
	hosts[1].due_ms = 0;
	wait_until(5, a.done, "an answer");
	check_int(a.rc, 0);
	bool is_discarded =
		ring_queue_id(hosts[1].ring, RING_TOP)->n_discarded == 1;

	end_cluster();
	return is_discarded;
}

static void test_force(void)
{
	check(!force_discards(RING_STOPS_WORKER_LEVEL - 1), "a success");
	check(force_discards(RING_STOPS_WORKER_LEVEL), "a discard");
	ok("a forced finish discards a worker's claim, and still ends it at "
	   "the previous level");
}

static int ask_election(struct ring_op op)
{
	struct asked a = {.op = op};

	submit(0, &a);
	wait_until(5, a.done, "an answer");
	return a.rc;
}

static void test_exit(void)
{
	cluster_at(RING_LEVEL_MIN);
	run_for(LONG_MS);
	check_int(ask(0, RING_ELECT, "web"), 0);
	struct ring_op op = {.type = RING_STAND,
			     .name = "",
			     .id = ring_election(hosts[0].ring, "web")->id,
			     .token = 1};

	check_int(ask_election(op), 0);
	op.type = RING_RESIGN;
	op.args = (struct ring_args){.has_exited = 1, .status = 3};
	check_int(ask_election(op), 0);
	check_int(ring_election(hosts[0].ring, "web")->n_candidates, 0);
	check_int(ring_election(hosts[0].ring, "web")->failures.n, 1);
	ok("a leader resigns, and its failure counts");
	end_cluster();
}

static void forget_last(void)
{
	for (int i = 0; i < 2; i++)
		ring_member(hosts[i].ring, now_ms(), &hosts[2].id,
			    MEMBER_FORGOTTEN);
}

static void test_dead(void)
{
	cluster_at(RING_LEVEL_MIN);
	restart_at(0, RING_LEVEL);
	restart_at(1, RING_LEVEL);
	kill_host(2);
	run_for(LONG_MS);
	check(all_at(RING_LEVEL_MIN), "a dead member counts");
	forget_last();
	wait_until(5, all_at(RING_LEVEL), "the level rises");
	ok("holes 32: a dead member holds the level back until it is "
	   "forgotten");
	end_cluster();
}

static void test_way_back(void)
{
	cluster_at(RING_LEVEL_MIN);
	restart_at(0, RING_LEVEL);
	restart_at(1, RING_LEVEL);
	while (leader() == 2)
		restart_at(2, RING_LEVEL_MIN);
	hosts[2].level = RING_LEVEL; /* only what gossip reports */
	run_for(1000);
	check(all_at(RING_LEVEL_MIN), "not at once");
	hosts[2].level = RING_LEVEL_MIN;
	run_for(LONG_MS);
	check(all_at(RING_LEVEL_MIN), "a member has gone back");
	ok("holes 32: a late report of a downgraded member keeps the level "
	   "from rising");
	end_cluster();
}

/* ---- Below RING_LEVEL_MIN ---- */

static void old_cluster(void)
{
	cluster_at(OLD_LEVEL);
	check_int(ask(0, RING_CLAIM, "old"), 0);
	wait_until(5, all_even(), "all have the key");
}

/* Run for ms. The nodes of this release must not be up in a log of OLD_LEVEL. */
static void run_checking_floor(uint64_t ms)
{
	for (uint64_t until = now_ms() + ms; now_ms() < until; turn())
		for (int i = 0; i < HOSTS_MAX; i++) {
			const struct ring *r = hosts[i].ring;

			if (r == NULL || ring_level(r) != OLD_LEVEL)
				continue;
			for (uint32_t j = 0; j < HOSTS_MAX; j++) {
				const struct ring_node *n = ring_node(r, j);
				const struct host *h =
					n != NULL ? &hosts[host_of(&n->id)]
						  : NULL;

				check(h == NULL || h->level == OLD_LEVEL ||
					      !n->up || n->boot != h->boot,
				      "%s is up at the old level", h->name);
			}
		}
}

static bool serves_old_key(int i)
{
	return is_ready(i) && ring_find(hosts[i].ring, "old") != NULL;
}

static void test_floor(void)
{
	old_cluster();
	end_cluster();
	start_at(0, RING_LEVEL);
	run_checking_floor(LONG_MS);
	check(strstr(status_of(0).reason, "no leader") != NULL, "%s",
	      status_of(0).reason);
	start_at(1, RING_LEVEL);
	run_checking_floor(LONG_MS);
	check(serves_old_key(0) && serves_old_key(1), "%s",
	      status_of(0).reason);
	ok("holes 32: a majority replays an old log, and raises its level "
	   "before it serves");

	start_at(2, RING_LEVEL);
	wait_until(20, serves_old_key(2) && all_at(RING_LEVEL), "it follows");
	start_at(3, RING_LEVEL);
	run_checking_floor(LONG_MS);
	check(serves_old_key(3) && all_at(RING_LEVEL), "%s",
	      status_of(3).reason);
	ok("holes 32: a node joins a cluster whose log begins below the floor");
	end_cluster();
}

static void test_floor_rolling(void)
{
	old_cluster();
	kill_host(0);
	start_at(0, RING_LEVEL);
	run_checking_floor(LONG_MS);
	check(all_at(OLD_LEVEL) && is_ready(1) && is_ready(2), "the old serve");
	check_int(ask(1, RING_CLAIM, "later"), 0);
	run_for(LONG_MS);
	check(ring_find(hosts[0].ring, "later") == NULL, "it ignores the old");
	check(strstr(status_of(0).reason, "feature level 11") != NULL, "%s",
	      status_of(0).reason);
	ok("holes 32: a node ignores members below the floor, and says so");

	kill_host(1);
	start_at(1, RING_LEVEL);
	wait_until(20, serves_old_key(0) && serves_old_key(1), "a majority");
	check(ring_find(hosts[0].ring, "later") != NULL, "nothing is lost");
	kill_host(2);
	run_for(LONG_MS);
	check(all_at(RING_LEVEL_MIN), "the old member holds the rest back");
	forget_last();
	wait_until(5, all_at(RING_LEVEL), "the level rises");
	ok("holes 32: an old member holds back only the levels above the "
	   "floor");
	end_cluster();
}

static void test_floor_join(void)
{
	old_cluster();
	start_at(3, RING_LEVEL);
	run_checking_floor(LONG_MS);
	check_int(status_of(3).health, RING_JOINING);
	check(all_ready(3), "the old nodes serve");
	ok("holes 32: an empty node does not come up in a cluster below the "
	   "floor");
	end_cluster();
}

static void test_floor_minority(void)
{
	old_cluster();
	kill_host(2); /* so that it cannot be elected */
	wait_until(20, all_ready(3) && leader() >= 0, "two nodes serve");
	check_int(ask(0, RING_CLAIM, "later"), 0);
	wait_until(5, all_even(), "both have the key");
	end_cluster();
	start_at(0, RING_LEVEL);
	start_host(2);
	run_checking_floor(LONG_MS);
	check_int(ring_level(hosts[0].ring), OLD_LEVEL);

	kill_host(2);
	run_for(LONG_MS);
	check(strstr(status_of(0).reason, "no leader") != NULL, "%s",
	      status_of(0).reason);
	ok("holes 32: an old log is not blamed while the other nodes are down");

	kill_host(0);
	start_host(1);
	start_host(2);
	wait_until(20, all_ready(3), "the old nodes serve");
	check(all_at(OLD_LEVEL), "the level has stayed");
	ok("holes 32: a leader that old voters have elected does not raise the "
	   "level");
	end_cluster();
}

static void all(uint64_t seed)
{
	static void (*const tests[])(void) = {
		test_new,	 test_rolling,
		test_refused,	 test_force,
		test_dead,	 test_way_back,
		test_floor,	 test_floor_rolling,
		test_floor_join, test_floor_minority,
		test_exit};

	run_tests(seed, tests, sizeof(tests) / sizeof(*tests));
}

int main(int argc, char **argv)
{
	return scratch_run(all, check_seed(argc, argv));
}
