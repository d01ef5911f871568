/* SPDX-License-Identifier: MIT */
/* Several rings: offered keys go where workers are. The rig checks at every
 * instant that no two nodes show the same key.
 *
 * ring_cluster_balance_test [SEED]; ONLY=N runs one test. */
#include "ring/ring_impl.h"
#include "tests/unit/node/cluster_rig.h"

enum {
	KEYS = 60,
};

static size_t n_in(int host, enum ring_view view)
{
	return ring_count(hosts[host].ring, view);
}

static void offer_all(int host)
{
	char name[16];

	for (int i = 0; i < KEYS; i++) {
		snprintf(name, sizeof(name), "k%d", i);
		check_int(ask(host, RING_SUBMIT, name), 0);
		check_int(ask(host, RING_OFFER, name), 0);
	}
}

/* Do the work of one worker. False: nothing is offered here. */
static bool work_on_one(int host)
{
	size_t n;
	uint64_t *ids = ring_list(hosts[host].ring, RING_VIEW_RECOVER, &n);
	const struct ring_key *key =
		n > 0 ? ring_find_id(hosts[host].ring, ids[0]) : NULL;
	char name[32] = "";

	free(ids);
	if (key == NULL)
		return false;
	snprintf(name, sizeof(name), "%s", key->name);
	if (ask(host, RING_TAKE, name) == 0)
		check_int(ask(host, RING_FINISH, name), 0);
	return true;
}

static void test_one_worker(void)
{
	new_cluster(3, RING_CLAIMS_ANY);
	int f = follower(), others = (f + 1) % 3;

	offer_all(f);
	check(n_in(others, RING_VIEW_RECOVER) > 0, "all have some");
	ring_set_workers(hosts[f].ring, now_ms(), true);
	uint64_t until = now_ms() + 20000 * PATIENCE;

	while (n_in(f, RING_VIEW_KEYS) > 0 && now_ms() < until)
		if (!work_on_one(f))
			turn();
	check_int(n_in(f, RING_VIEW_KEYS), 0);
	ok("a node with the only worker gets all offers");
	end_cluster();
}

static bool all_open(void)
{
	for (int i = 0; i < 3; i++)
		if (n_in(i, RING_VIEW_RECOVER) != KEYS)
			return false;
	return true;
}

/* Looking into the directory makes nobody a worker, and moves nothing. Offers
 * that waiting workers do not take are opened to all nodes. After that, nothing
 * moves any more. */
static void test_quiet(void)
{
	new_cluster(3, RING_CLAIMS_ANY);
	wait_until(5, status_of(0).n_voters == 3, "three voters");
	offer_all(0);
	wait_until(5, all_even(), "all have heard");
	uint64_t index = status_of(0).index;

	ring_set_workers(hosts[1].ring, now_ms(), true);
	run_for(50);
	ring_set_workers(hosts[1].ring, now_ms(), false);
	run_for(500);
	check_int(status_of(0).index, index);
	for (int i = 0; i < 3; i++)
		ring_set_workers(hosts[i].ring, now_ms(), true);
	wait_until(5, all_open(), "all are offered everywhere");
	run_for(500); /* an entry that moves some may be under way */
	wait_until(5, all_even(), "all have heard");
	index = status_of(0).index;
	run_for(1500);
	check_int(status_of(0).index, index);
	for (int i = 0; n_in(0, RING_VIEW_KEYS) > 0; i++)
		if (!work_on_one(i % 3))
			turn();
	ok("what nobody takes is offered everywhere, once, and taken anywhere");
	end_cluster();
}

/* A key that nobody takes stays where it is, among others that wait for their
 * back-off. */
static void test_backoff(void)
{
	enum {
		EACH = 4,
	};
	char name[16];

	new_cluster(2, RING_CLAIMS_ANY);
	wait_until(5, status_of(0).n_voters == 2, "two voters");
	for (int i = 0; i < 2 * EACH; i++) {
		snprintf(name, sizeof(name), "b%d", i);
		check_int(ask(i % 2, RING_CLAIM, name), 0);
		check_int(ask(i % 2, RING_GIVE, name), 0);
	}
	check_int(ask(0, RING_SUBMIT, "ready"), 0);
	check_int(ask(0, RING_OFFER, "ready"), 0);
	for (int i = 0; i < 2; i++)
		ring_set_workers(hosts[i].ring, now_ms(), true);
	run_for(500);
	uint64_t index = status_of(0).index;

	run_for(300);
	check(status_of(0).index <= index + 2, "%d entries",
	      (int)(status_of(0).index - index));
	ok("waiting keys do not go back and forth between idle nodes");
	end_cluster();
}

/* Nothing is written while a key waits for its back-off, so the machine's time
 * stands still. */
static void test_failed(void)
{
	new_cluster(2, RING_CLAIMS_ANY);
	wait_until(5, status_of(0).n_voters == 2, "two voters");
	check_int(ask(0, RING_CLAIM, "failed"), 0);
	check_int(ask(0, RING_GIVE, "failed"), 0);
	ring_set_workers(hosts[1].ring, now_ms(), true);
	wait_until(5, n_in(1, RING_VIEW_RECOVER) == 1, "it is offered there");
	ok("a key that has failed goes to waiting workers after its back-off");
	end_cluster();
}

/* The leader does not know where a key has failed, and may move it back there.
 * That must not cost it another attempt while others could take it. */
static void test_moved_back(void)
{
	new_cluster(3, RING_CLAIMS_ANY);
	wait_until(5, status_of(0).n_voters == 3, "three voters");
	ring_set_workers(hosts[0].ring, now_ms(), true);
	check_int(ask(0, RING_CLAIM, "k"), 0);
	check_int(ask(0, RING_GIVE, "k"), 0);
	wait_until(5, shows(1, "k", RING_VIEW_RECOVER), "others are asked");
	check_int(ask(1, RING_TAKE, "k"), 0);
	run_for(100);
	check_int(ask(1, RING_GIVE, "k"), 0);
	wait_until(5, shows(0, "k", RING_VIEW_RECOVER), "it is back");
	check(shows(2, "k", RING_VIEW_RECOVER), "the third was asked first");
	ok("a key that is moved back to where it has failed is left to others");
	end_cluster();
}

/* Node 1 spends most of its time between two jobs. The key's back-off is 1 s, and a
 * busy node gets 4 s more. */
static void test_short_jobs(void)
{
	new_cluster(2, RING_CLAIMS_ANY);
	wait_until(5, status_of(0).n_voters == 2, "two voters");
	ring_set_workers(hosts[0].ring, now_ms(), true);
	check_int(ask(0, RING_CLAIM, "k"), 0);
	check_int(ask(0, RING_GIVE, "k"), 0);
	uint64_t failed_ms = now_ms();

	while (!shows(0, "k", RING_VIEW_RECOVER)) {
		check(now_ms() < failed_ms + 7000, "it stays hidden");
		check_int(ask(1, RING_CLAIM, "job"), 0);
		check_int(ask(1, RING_RETURN, "job"), 0);
		check_int(ask(1, RING_TAKE, "job"), 0);
		check_int(ask(1, RING_FINISH, "job"), 0);
		run_for(300);
	}
	check(now_ms() >= failed_ms + 4500, "it is shown too early");
	ok("a failed key is left to a node that is busy with short jobs");
	end_cluster();
}

/* Workers that give back a key on which they have not begun are all busy: so
 * the key goes to others at once, and not after the time for which a take counts
 * as a sign of waiting workers. */
static void test_returned(void)
{
	const struct ring *r;

	new_cluster(2, RING_CLAIMS_ANY);
	r = hosts[0].ring;
	for (int i = 0; i < 2; i++) {
		const char *name = i == 0 ? "begun" : "returned";

		check_int(ask(0, RING_CLAIM, name), 0);
		check_int(ask(0, RING_RETURN, name), 0);
		check_int(ask(0, RING_TAKE, name), 0);
	}
	struct asked a = {.op = {.type = RING_RETURN,
				 .name = "returned",
				 .id = ring_find(r, "returned")->id}};

	submit(0, &a);
	wait_until(5, a.done, "an answer");
	check_int(a.rc, 0);
	check(r->workers.until_ms <= r->now_ms, "they are busy");
	ring_set_workers(hosts[1].ring, now_ms(), true);
	wait_until(5, n_in(1, RING_VIEW_RECOVER) == 1, "it is offered there");
	ok("a key that busy workers give back goes to others at once");
	end_cluster();
}

static void all(uint64_t seed)
{
	static void (*const tests[])(void) = {
		test_one_worker, test_quiet,	test_backoff,	test_failed,
		test_moved_back, test_returned, test_short_jobs};

	run_tests(seed, tests, sizeof(tests) / sizeof(*tests));
}

int main(int argc, char **argv)
{
	return scratch_run(all, check_seed(argc, argv));
}
