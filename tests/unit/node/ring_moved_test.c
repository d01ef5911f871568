/* SPDX-License-Identifier: MIT */
/* Logs that were moved to another place: which of them vote, which wait, and
 * which are given up (ring/log/moved.c; holes 21). */
#include "ring/recover/recover.h"
#include "tests/unit/check.h"
#include "tests/unit/node/cluster_rig.h"

static const char *saved(int i)
{
	static char path[600];

	snprintf(path, sizeof(path), "%s.saved", hosts[i].dir);
	return path;
}

/* Copy the node's state as it is now. */
static void save(int i)
{
	char command[2048];

	kill_host(i);
	snprintf(command, sizeof(command), "cp -r '%s' '%s'", hosts[i].dir,
		 saved(i));
	check_int(system(command), 0);
	start_host(i);
}

static void put_back(int i)
{
	char command[2048];

	snprintf(command, sizeof(command), "rm -r '%s' && mv '%s' '%s'",
		 hosts[i].dir, saved(i), hosts[i].dir);
	check_int(system(command), 0);
}

static void start_moved(int i)
{
	hosts[i].is_moved = true;
	start_host(i);
}

/* Do what the daemon does when its log is refuted. */
static void give_up(int i)
{
	hosts[i].life = ring_life(hosts[i].ring);
	kill_host(i);
	hosts[i].boot--;
	check_int(ring_remove_log(hosts[i].dir), 0);
	hosts[i].is_moved = false;
	hosts[i].join = true;
	start_host(i);
	hosts[i].life = (struct gossip_id){0};
}

static void kill_all(int n)
{
	for (int i = 0; i < n; i++)
		kill_host(i);
}

static bool votes(int of, uint32_t n)
{
	return status_of(of).n_voters == n;
}

static bool all_vote(int n)
{
	return all_ready(n) && votes(0, (uint32_t)n);
}

static void three(void)
{
	new_cluster(3, RING_CLAIMS_ANY);
	wait_until(20, all_vote(3), "three voters");
	check_int(ask(0, RING_CLAIM, "early"), 0);
}

/* The moved log may be a copy. So the node is silent at first, and then becomes
 * another server. */
static void test_one_of_three(void)
{
	three();
	kill_host(2);
	check_int(ask(0, RING_CLAIM, "meanwhile"), 0);
	start_moved(2);
	run_for(500);
	check(!status_of(2).is_refuted && status_of(2).is_moved,
	      "not before the leader has been heard for long enough");
	wait_until(5, status_of(2).is_refuted, "others go on");
	check(status_of(2).health == RING_JOINING, "it has no part");
	give_up(2);
	wait_until(10, is_ready(2), "it is filled: %s", status_of(2).reason);
	wait_until(20, votes(0, 3), "it votes again");
	check(ring_find(hosts[2].ring, "meanwhile") != NULL, "it has it all");
	ok("a voter whose log was moved gives it up, and votes as another "
	   "server");
	end_cluster();
}

/* A node can ask to be up before it learns that its log was rolled back. */
static void test_renewed_after_up(void)
{
	three();
	give_up(2);
	wait_until(10, is_ready(2), "it is filled: %s", status_of(2).reason);
	ok("a node that gives up its log is not taken for a copy of itself");
	end_cluster();
}

static void set_cut(int a, int b, bool on)
{
	cut[a][b] = cut[b][a] = on;
}

/* Roll a follower back by n_keys claims that only the leader remembers it to have. The
 * other follower then sends it those, and its own up, which its disk does not store yet.
 * Returns the follower, which still has no contact with the leader. */
static int refill_unnoticed(int n_keys)
{
	has_witness = true;
	three();
	const int l = leader(), f = (l + 1) % 3, other = (l + 2) % 3;
	const uint32_t node = ring_self(hosts[f].ring);

	save(f);
	wait_until(10, all_ready(3), "ready");
	set_cut(f, other, true);
	for (int i = 0; i < n_keys; i++)
		check_int(ask(l, RING_CLAIM, free_name(l, true)), 0);
	run_for(3000);
	kill_host(f);
	put_back(f);
	set_cut(f, other, false);
	set_cut(f, l, true);
	hosts[f].disk_busy_ms = UINT64_MAX;
	start_host(f);
	wait_until(5, ring_node(hosts[l].ring, node)->boot == hosts[f].boot,
		   "its up is committed");
	run_for(200);
	check_int(leader(), l);
	return f;
}

static void end_refill(int f)
{
	wait_until(10, is_ready(f), "it is filled: %s", status_of(f).reason);
	check(!ring_is_reverted(hosts[f].ring), "it must exit");
	wait_until(10, all_even(), "it has all keys");
	end_cluster();
	has_witness = false;
}

/* The daemon mounts once the node is up, and cannot give up its log after that. */
static void test_up_after_rollback(void)
{
	const int f = refill_unnoticed(200);
	const uint64_t up_index = status_of(leader()).index;

	check_int(ring_self(hosts[f].ring), RING_NONE);
	set_cut(f, leader(), false);
	wait_until(5, status_of(f).is_moved, "the rollback is noticed");
	hosts[f].disk_busy_ms = 0;
	wait_until(5, status_of(f).is_refuted, "others go on");
	check(status_of(f).index >= up_index, "it has applied its up");
	check_int(ring_self(hosts[f].ring), RING_NONE);
	check(!ring_is_reverted(hosts[f].ring), "it must exit");
	give_up(f);
	end_refill(f);
	ok("a node does not come up after it has learned of a rollback");
}

static void test_up_before_rollback(void)
{
	const int f = refill_unnoticed(1);

	check(ring_self(hosts[f].ring) != RING_NONE, "it is up");
	set_cut(f, leader(), false);
	run_for(3000);
	check(!status_of(f).is_moved, "it lacks no entry");
	hosts[f].disk_busy_ms = 0;
	end_refill(f);
	ok("a node that was refilled and is up goes on, also with a slow disk");
}

static void test_the_only_one(void)
{
	new_cluster(1, RING_CLAIMS_ANY);
	check_int(ask(0, RING_CLAIM, "k"), 0);
	kill_host(0);
	start_moved(0);
	wait_until(5, is_ready(0), "ready: %s", status_of(0).reason);
	check(!status_of(0).is_moved, "it is clear");
	check(ring_find(hosts[0].ring, "k") != NULL, "k");
	ok("the only node's log may be moved");
	end_cluster();
}

static void move_one_of_two(int moved)
{
	new_cluster(2, RING_CLAIMS_ANY);
	wait_until(20, all_vote(2), "two voters");
	check_int(ask(0, RING_CLAIM, "k"), 0);
	kill_host(moved);
	run_for(700); /* so that the other one stops leading */
	start_moved(moved);
	wait_until(10, all_vote(2), "ready: %s; %s", status_of(0).reason,
		   status_of(1).reason);
	check_int(ask(moved, RING_CLAIM, "more"), 0);
	end_cluster();
}

static void test_all(int n)
{
	new_cluster(n, RING_CLAIMS_ANY);
	wait_until(20, all_vote(n), "%d voters", n);
	check_int(ask(0, RING_CLAIM, "k"), 0);
	kill_all(n);
	for (int i = n; i-- > 0;) {
		if (i == 0) {
			run_for(1500);
			check_int(leader(), -1); /* one is missing */
			check(strstr(status_of(n - 1).reason, "/place'"), "%s",
			      status_of(n - 1).reason);
		}
		start_moved(i);
	}
	wait_until(15, all_vote(n) && leader() >= 0, "ready: %s; %s",
		   status_of(0).reason, status_of(1).reason);
	for (int i = 0; i < n; i++)
		check(ring_find(hosts[i].ring, "k") != NULL, "%d has k", i);
	end_cluster();
}

static void test_one_of_two(void)
{
	move_one_of_two(0);
	move_one_of_two(1);
	ok("if one of two nodes is moved, it is needed, and goes on");
}

/* Two of three nodes get back their state from before a claim. They are a
 * majority, but know nothing of the claim. They must wait for the third node,
 * and follow it. */
static void test_old_majority(void)
{
	three();
	save(1);
	save(2);
	wait_until(10, all_ready(3), "ready");
	check_int(ask(0, RING_CLAIM, "late"), 0);
	wait_until(5, all_even(), "all have it");
	kill_all(3);
	put_back(1);
	put_back(2);
	start_moved(1);
	start_moved(2);
	run_for(2500);
	check_int(leader(), -1);
	check(status_of(1).is_moved && status_of(2).is_moved, "they wait");
	check(!status_of(1).is_refuted && !status_of(2).is_refuted, "on");
	start_host(0);
	wait_until(15, is_ready(0), "ready: %s", status_of(0).reason);
	for (int i = 1; i < 3; i++) {
		wait_until(15, is_ready(i) || status_of(i).is_refuted, "%s",
			   status_of(i).reason);
		if (status_of(i).is_refuted)
			give_up(i);
	}
	wait_until(20, all_vote(3), "ready: %s; %s", status_of(1).reason,
		   status_of(2).reason);
	for (int i = 0; i < 3; i++)
		check(ring_find(hosts[i].ring, "late") != NULL, "%d", i);
	ok("a claim is not lost when a majority is set back to before it");
	end_cluster();
}

static void test_two_moved(void)
{
	test_all(2);
	ok("if both of two nodes are moved, they go on when both are there");
}

static void test_three_moved(void)
{
	test_all(3);
	ok("the same for three, but not for two of them");
}

static void all(uint64_t seed)
{
	static void (*const tests[])(void) = {
		test_one_of_three,	test_renewed_after_up,
		test_the_only_one,	test_one_of_two,
		test_two_moved,		test_three_moved,
		test_old_majority,	test_up_after_rollback,
		test_up_before_rollback};

	run_tests(seed, tests, sizeof(tests) / sizeof(*tests));
}

int main(int argc, char **argv)
{
	return scratch_run(all, check_seed(argc, argv));
}
