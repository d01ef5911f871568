/* SPDX-License-Identifier: MIT */
/* When shards, blocked keys and keys in release/ are reported as stuck. */
#include "tests/unit/machine/memory_rig.h"

static struct ring_obstacle obstacle(const struct machine *k, uint32_t q)
{
	return machine_queue_obstacle(k, q, w.now_ms, w.now_ms * 1000);
}

static void check_never_stuck(uint32_t q)
{
	pass(10 * MINUTE_MS);
	check_int(obstacle(w.k, q).kind, RING_OBSTACLE_NONE);
}

/* The key is reported after the patience, also by a node that has restarted. */
static void check_gets_stuck(uint32_t q, const char *name,
			     enum ring_obstacle_kind kind)
{
	pass(MINUTE_MS - SECOND_MS);
	check_int(obstacle(w.k, q).kind, RING_OBSTACLE_NONE);
	pass(2 * SECOND_MS);
	check_int(obstacle(w.k, q).kind, kind);
	check(obstacle(w.k, q).key == key(q, name), "another key is named");
	snapshot();
	check_int(obstacle(w.twin, q).kind, kind);
}

static void add_worker(uint32_t q)
{
	check_int(ask(q, (struct ring_op){.type = RING_DEMAND, .token = 1}), 0);
}

/* Make a queue with one worker, which runs the shard "a", while "b" waits. */
static uint32_t begin_shards(void)
{
	world_begin(RING_LEVEL, RING_KEEP_S, 16);
	uint32_t q = make_queue("q");

	pass(HOUR_MS);
	check_int(set_policy(q, RING_POLICY_SPREAD, RING_SPREAD_EVEN), 0);
	check_int(submit(q, "a", 0), 0);
	check_int(submit(q, "b", 0), 0);
	add_worker(q);
	return q;
}

static void test_held_back(enum ring_policy policy)
{
	uint32_t q = begin_shards();

	check_int(set_policy(q, policy, 1), 0);
	check_never_stuck(q);
	check_int(set_policy(q, policy, 0), 0);
	check_gets_stuck(q, "b", RING_OBSTACLE_NO_WORKER);
	check_int(act(q, RING_NOTE, "a"), 0);
	check_int(obstacle(w.k, q).kind, RING_OBSTACLE_NO_WORKER);
	add_worker(q);
	check_never_stuck(q);
	world_end("a shard's patience begins when the policy lets it start");
}

static void test_rate(void)
{
	uint32_t q = begin_shards();

	check_int(set_policy(q, RING_POLICY_RATE, ring_pair(1, HOUR_MS)), 0);
	check_int(submit(q, "c", 0), 0);
	add_worker(q);
	check_never_stuck(q);
	pass(HOUR_MS);
	check_gets_stuck(q, "c", RING_OBSTACLE_NO_WORKER);
	world_end("a shard that waits for the rate is not stuck");
}

static void test_exempt(enum ring_policy policy, uint64_t value)
{
	uint32_t q = begin_shards();

	check_int(set_policy(q, policy, value), 0);
	check_never_stuck(q);
	world_end("ordinary jobs, and shards with patience=none, may wait");
}

static void test_moving_shard(void)
{
	uint32_t q = begin_shards();

	add_worker(q);
	check_never_stuck(q);
	begin_entry(1);
	machine_put_release(&w.entry, key(q, "b")->id, key(q, "b")->token);
	commit();
	check_gets_stuck(q, "b", RING_OBSTACLE_RELEASE);
	check_int(act(q, RING_CANCEL, "a"), 0);
	check(obstacle(w.k, q).key == key(q, "b"), "the oldest is named");
	check_int(act(q, RING_LET, "b"), 0);
	check_gets_stuck(q, "a", RING_OBSTACLE_RELEASE);
	world_end("a shard that is not released is stuck");
}

static void test_top_level(void)
{
	world_claims = RING_CLAIMS_OWNER;
	world_begin(RING_LEVEL, RING_KEEP_S, 16);
	for (int i = 0; i < 100; i++)
		check_int(act(RING_TOP, RING_CLAIM, named("%d", i)), 0);
	uint64_t epoch = w.me.epoch;
	size_t n = 0;

	begin_entry(1);
	machine_put_up(&w.entry, &(struct machine_up){.id = {{2}},
						      .boot = 1,
						      .weight = 100,
						      .name = "n2",
						      .level = RING_LEVEL});
	commit();
	w.me.epoch = epoch;
	const uint64_t *ids = machine_list(w.k, RING_VIEW_RELEASE,
					   key(RING_TOP, "0")->holder, &n);

	check(n > 2, "too few keys move");
	const struct ring_key *middle = machine_find_id(w.k, ids[n / 2]);

	check_never_stuck(RING_TOP);
	check_int(act(RING_TOP, RING_CANCEL, middle->name), 0);
	check(obstacle(w.k, RING_TOP).key == middle, "it is not found");
	check_int(act(RING_TOP, RING_LET, middle->name), 0);
	check_never_stuck(RING_TOP);
	world_end("at the top level, only cancelled keys must leave release/");
}

static void test_cancelled_dependency(const char *dependency, bool is_top)
{
	world_begin(RING_LEVEL, RING_KEEP_S, 16);
	uint32_t p = make_queue("p"), q = is_top ? RING_TOP : p;

	check_int(submit(p, "older", 0), 0);
	check_int(submit(p, "parent", 0), 0);
	check_int(submit_with(q, "k", 0, after(dependency)), 0);
	check_int(submit(p, "newer", 0), 0);
	check_int(act(p, RING_CANCEL, "newer"), 0);
	check_never_stuck(q);
	check_int(act(p, RING_CANCEL, "parent"), 0);
	check_never_stuck(q);
	check_int(act(q, RING_RETRY, "k"), 0);
	check_gets_stuck(q, "k", RING_OBSTACLE_CANCELLED);
	check_int(act(p, RING_RETRY, "parent"), 0);
	check_never_stuck(q);
	world_end("a key that is blocked by a cancelled key is stuck");
}

static void test_many_blocked(const char *dependency)
{
	world_begin(RING_LEVEL, RING_KEEP_S, 16);
	uint32_t p = make_queue("p");
	uint32_t q = make_queue("q");

	check_int(submit(q, "healthy", 0), 0);
	check_int(submit(p, "parent", 0), 0);
	check_int(act(p, RING_CANCEL, "parent"), 0);
	for (int i = 0; i < 1200; i++) {
		char name[16];

		(void)snprintf(name, sizeof(name), "k%d", i);
		check_int(submit_with(q, name, 0,
				      after(i == 600 ? dependency : "healthy")),
			  0);
	}
	check_gets_stuck(q, "k600", RING_OBSTACLE_CANCELLED);
	check_int(act(p, RING_RETRY, "parent"), 0);
	check_never_stuck(q);
	world_end("a cancelled dependency is found among many blocked keys");
}

/* Fail the shard "b" n times, and restart it each time. */
static void fail_repeatedly(uint32_t q, int n, uint64_t gap_ms)
{
	for (int i = 0; i < n; i++) {
		check_int(act(q, RING_GIVE, "b"), 0);
		pass(gap_ms);
		add_worker(q);
	}
}

/* The shard is reported once it has failed n times. */
static void test_failing_shard(int n, uint32_t backoff_ms)
{
	uint32_t q = begin_shards();

	check_int(set_policy(q, RING_POLICY_ATTEMPTS, 0), 0);
	check_int(set_policy(q, RING_POLICY_BACKOFF,
			     ring_pair(backoff_ms, backoff_ms)),
		  0);
	add_worker(q);
	for (int round = 0; round < 2; round++) {
		fail_repeatedly(q, n - 1, backoff_ms);
		check_int(obstacle(w.k, q).kind, RING_OBSTACLE_NONE);
		check_int(act(q, RING_GIVE, "b"), 0);
		check_int(obstacle(w.k, q).kind, RING_OBSTACLE_FAILING);
		pass(backoff_ms);
		add_worker(q);
		check_int(obstacle(w.k, q).kind, RING_OBSTACLE_FAILING);
		check_never_stuck(q);
	}
	world_end("a shard that keeps failing is stuck until it has recovered");
}

static void end_attempt(uint32_t q, enum ring_cause cause, const char *why)
{
	check_int(act(q, RING_TAKE, "k"), 0);
	pass(40 * SECOND_MS);
	check_int(ask(q, (struct ring_op){.type = RING_GIVE,
					  .name = "k",
					  .note = why,
					  .note_len = (uint32_t)strlen(why),
					  .args.cause = cause}),
		  0);
	pass(20 * SECOND_MS);
}

static void test_lost_leases(bool is_top)
{
	world_begin(RING_LEVEL, RING_KEEP_S, 16);
	uint32_t q = is_top ? RING_TOP : make_queue("q");

	pass(HOUR_MS);
	check_int(submit(q, "k", 0), 0);
	end_attempt(q, RING_CAUSE_FAILURE, "failed");
	for (int i = 0; i < 3; i++) {
		check_int(obstacle(w.k, q).kind, RING_OBSTACLE_NONE);
		end_attempt(q, RING_CAUSE_LEASE_LOST, RING_ERROR_LEASE);
	}
	snapshot();
	check_int(obstacle(w.twin, q).kind, RING_OBSTACLE_LEASE);
	check_int(act(q, RING_TAKE, "k"), 0);
	pass(MINUTE_MS);
	check_int(obstacle(w.k, q).kind, RING_OBSTACLE_LEASE);
	check_never_stuck(q);
	world_end("a job that keeps losing its lease is stuck until it "
		  "recovers");
}

static void test_returned_shard(void)
{
	uint32_t q = begin_shards();

	add_worker(q);
	check_never_stuck(q);
	for (int s = 0; s < 80; s += 7) {
		check_int(act(q, RING_RETURN, "b"), 0);
		check_int(obstacle(w.k, q).kind,
			  s < 60 ? RING_OBSTACLE_NONE
				 : RING_OBSTACLE_NO_WORKER);
		pass(7 * SECOND_MS);
		add_worker(q);
	}
	check_never_stuck(q);
	world_end("returning a shard does not restart its patience");
}

static void crash(uint32_t q, const char *name)
{
	const struct ring_op op = {.type = RING_GIVE,
				   .name = name,
				   .args.cause = RING_CAUSE_WORKER_DIED};

	check_int(ask(q, op), 0);
}

static bool waits_for_last_attempt(uint32_t q, const char *name)
{
	return machine_key_obstacle(w.k, key(q, name), w.now_ms).kind ==
	       RING_OBSTACLE_LAST_ATTEMPT;
}

static void test_last_attempts(bool are_shards)
{
	uint32_t q = begin_shards();

	if (!are_shards)
		check_int(set_policy(q, RING_POLICY_SPREAD, RING_SPREAD_NONE),
			  0);
	check_int(set_policy(q, RING_POLICY_ATTEMPTS, 2), 0);
	add_worker(q);
	crash(q, "a");
	pass(HOUR_MS);
	crash(q, "b");
	pass(HOUR_MS);
	add_worker(q);
	pass(MINUTE_MS - SECOND_MS);
	check(waits_for_last_attempt(q, "b"), "it does not wait");
	pass(2 * SECOND_MS);
	check_int(waits_for_last_attempt(q, "b"), !are_shards);
	world_end(are_shards ? "a shard's last attempt delays others a minute"
			     : "a job's last attempt delays others to its end");
}

static void test_script(void)
{
	world_claims = RING_CLAIMS_OWNER;
	world_begin(RING_LEVEL, RING_KEEP_S, 16);
	pass(HOUR_MS);
	for (int i = 0; i < 5; i++)
		check_int(submit(RING_TOP, named("%d", i), 0), 0);
	for (int i = 0; i < 4; i++) {
		pass(40 * SECOND_MS);
		check_int(obstacle(w.k, RING_TOP).kind, RING_OBSTACLE_NONE);
		check_int(act(RING_TOP, RING_FINISH, named("%d", i)), 0);
		check_int(machine_unstaffed_us(w.k, RING_TOP, w.now_ms * 1000),
			  w.now_ms * 1000);
	}
	check_gets_stuck(RING_TOP, "4", RING_OBSTACLE_OWNER);
	world_end(
		"a script that finishes keys without taking them is a worker");
}

static void run(uint64_t seed)
{
	(void)seed;
	test_held_back(RING_POLICY_LIMIT);
	test_held_back(RING_POLICY_PAUSED);
	test_rate();
	test_exempt(RING_POLICY_SPREAD, RING_SPREAD_NONE);
	test_exempt(RING_POLICY_PATIENCE, RING_PATIENCE_NONE);
	test_moving_shard();
	test_cancelled_dependency("parent", false);
	test_cancelled_dependency("p/", true);
	test_many_blocked("p/parent");
	test_many_blocked("p/");
	test_failing_shard(2, HOUR_MS);
	test_failing_shard(4, 25 * SECOND_MS);
	test_failing_shard(RING_HISTORY_MAX - 1, SECOND_MS);
	test_lost_leases(false);
	test_lost_leases(true);
	test_returned_shard();
	test_last_attempts(true);
	test_last_attempts(false);
	test_top_level();
	test_script();
}

int main(void)
{
	return scratch_run(run, 0);
}
