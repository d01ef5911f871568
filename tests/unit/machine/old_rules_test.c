/* SPDX-License-Identifier: MIT */
/* Rules of old feature levels that no log of trace_test reaches. Stored logs are replayed
 * by them. Each test runs at the last level of the old rule and at the first of the new
 * one. quota_test has another such rule. */
#include <errno.h>

#include "gossip/base/duration.h"
#include "tests/unit/machine/queue_rig.h"

static void set_policy(enum ring_policy p, uint64_t value)
{
	run(0,
	    (struct ring_op){.type = RING_SET_POLICY, .id = p, .token = value});
	check_int(g->answer.rc, 0);
}

static void submit_after(const char *name, const char *dependency)
{
	run(0, (struct ring_op){
		       .type = RING_SUBMIT,
		       .name = name,
		       .args.after = {dependency, strlen(dependency) + 1}});
	check_int(g->answer.rc, 0);
}

static void restart_at_level(int node, unsigned level)
{
	g->me[node].boot++;
	struct machine_up again = up_of(g, node);

	again.level = level;
	check_int(up(g, node, &again), 0);
}

static void test_success_elsewhere(unsigned level, bool is_new)
{
	begin(level, 5);
	fail_on(2, "abc");
	check(!machine_is_barred(g->k, 2), "three strikes are not enough");
	succeed_on(1, "a");
	check_int(machine_is_barred(g->k, 2), is_new);
}

static void test_probe(unsigned level, bool is_new)
{
	begin(level, 2);
	start(0, "long");
	fail_on(2, "abc");
	succeed_on(1, "a");
	succeed_on(1, "b");
	succeed_on(1, "c");
	fail_on(1, "x");
	check(machine_is_barred(g->k, 2), "the node is barred");
	check_int(key("x")->attempts, 1);
	pass(61000);
	want(2);
	check_int(key("x")->holder, is_new ? 2 : RING_NONE);
}

static void test_reserved_dependent(unsigned level, bool is_new)
{
	begin(level, 5);
	set_policy(RING_POLICY_KEEP, 3600);
	start(1, "dependency");
	submit_after("k", "dependency");
	act(1, RING_KEEP, "dependency");
	start(2, "k");
	run(0, (struct ring_op){.type = RING_SUBMIT,
				.name = "dependency",
				.args.is_again = 1});
	check_int(g->answer.rc, 0);
	restart_at_level(2, level);
	check_int(key("k")->state, is_new ? RING_DELAYED : RING_BLOCKED);
}

static void test_resumed_node(unsigned level, bool is_new)
{
	begin(level, 5);
	share(g, 0, 100, true);
	share(g, 2, 100, true);
	start(1, "k");
	run(1, (struct ring_op){.type = RING_GIVE,
				.name = "k",
				.args.is_note_refused = is_new,
				.args.disk = is_new ? RING_DISK_FULL : 0});
	check_int(g->answer.rc, 0);
	pass(600000);
	check_int(key("k")->state, is_new ? RING_DELAYED : RING_OFFERED);
	share(g, 2, 100, false);
	check_int(key("k")->state, RING_OFFERED);
}

static void test_withdrawn_dependency(unsigned level, bool is_new)
{
	begin(level, 5);
	q = RING_TOP;
	check_int(op(g, 0, RING_SUBMIT, "open"), 0);
	submit_after("k", "open");
	act(0, RING_FINISH, "open");
	pass(1);
	check_int(key("k")->state, is_new ? RING_PARKED : RING_OFFERED);
}

static void test_offered_dependent(unsigned level, bool is_new)
{
	begin(level, 5);
	set_policy(RING_POLICY_KEEP, 3600);
	start(1, "dependency");
	submit_after("k", "dependency");
	act(1, RING_KEEP, "dependency");
	act(0, RING_RETRY, "dependency");
	check_int(key("k")->state, RING_OFFERED);
	run(2, (struct ring_op){.type = RING_TAKE, .name = "k"});
	check_int(key("k")->state, is_new ? RING_BLOCKED : RING_HELD);
}

/* Start the only shard of a new queue, and return its node. */
static uint32_t place_shard(const char *queue)
{
	q = RING_TOP;
	act(0, RING_MAKE_QUEUE, queue);
	q = (uint32_t)g->answer.id;
	set_policy(RING_POLICY_SPREAD, RING_SPREAD_EVEN);
	want(1);
	want(2);
	act(0, RING_SUBMIT, "shard");
	check(key("shard")->holder != RING_NONE, "the shard has a node");
	return key("shard")->holder;
}

static void test_small_queues(unsigned level, bool is_new)
{
	begin(level, 5);
	const uint32_t first = place_shard("one");

	check_int(place_shard("two") != first, is_new);
}

static void test_forced_finish(unsigned level, bool is_new)
{
	const struct ring_op force = {
		.type = RING_FINISH,
		.name = "k",
		.args = {.is_forced = 1, .n_submissions = 1}};

	begin(level, 5);
	q = RING_TOP;
	act(0, RING_CLAIM, "k");
	run(0, force);
	check_int(machine_queue_id(g->k, q)->n_discarded, 0);
	act(0, RING_SUBMIT, "k");
	int node = (int)key("k")->holder;

	act(node, RING_TAKE, "k");
	run(node, force);
	check(key("k") == NULL, "the key is removed");
	check_int(machine_queue_id(g->k, q)->n_discarded, is_new);
}

static void fail_after(uint64_t ms, enum ring_cause cause)
{
	start(1, "k");
	pass(ms);
	run(1, (struct ring_op){
		       .type = RING_GIVE, .name = "k", .args.cause = cause});
	check_int(g->answer.rc, 0);
}

static void test_long_failure(unsigned level, bool is_new)
{
	begin(level, 5);
	fail_after(HOUR_MS, RING_CAUSE_FAILURE);
	fail_after(HOUR_MS, RING_CAUSE_WORKER_DIED);
	check_int(key("k")->attempts, is_new ? 2 : 1);
	start(1, "k");
	pass(HOUR_MS);
	down(g, 1, RING_DEAD);
	check_int(key("k")->attempts, 1);
}

static void test_lost_lease(unsigned level, bool is_new)
{
	begin(level, 5);
	fail_after(0, RING_CAUSE_FAILURE);
	fail_after(0, RING_CAUSE_LEASE_LOST);
	fail_after(0, RING_CAUSE_LEASE_LOST);
	check_int(key("k")->attempts, is_new ? 1 : 3);
	check(key("k")->backoff_ms >= 4000, "the backoff grows");
	fail_after(HOUR_MS, RING_CAUSE_LEASE_LOST);
	check_int(key("k")->attempts, is_new ? 0 : 1);
	check(key("k")->backoff_ms < 2000, "a long run resets the backoff");
	set_policy(RING_POLICY_ATTEMPTS, 1);
	fail_after(0, RING_CAUSE_LEASE_LOST);
	check_int(key("k")->state, RING_PARKED);
}

/* Fail the last attempt of a key while node 2, which has not tried it, has a worker. */
static bool is_parked_beside_worker(const char *name)
{
	const char letter[] = {name[0], '\0'};

	fail_on(1, letter);
	start(1, letter);
	start(2, name);
	act(1, RING_GIVE, letter);
	return key(letter)->state == RING_PARKED;
}

static void test_flapping_node(unsigned level, bool is_new)
{
	begin(level, 2);
	check(!is_parked_beside_worker("a-other"), "a stable node may try it");
	act(0, RING_FINISH, "a");
	act(2, RING_FINISH, "a-other");
	while (!machine_node(g->k, 2)->is_flapping) {
		down(g, 2, RING_DEAD);
		restart_at_level(2, level);
	}
	check_int(is_parked_beside_worker("b-other"), is_new);
}

int main(void)
{
	static const struct {
		void (*test)(unsigned level, bool is_new);
		unsigned level;
		const char *new_rule;
	} rules[] = {
		{test_success_elsewhere, RING_LEVEL_1_3,
		 "a success elsewhere bars a suspect node at once"},
		{test_probe, RING_LEVEL_1_3,
		 "a barred node is tested with a key's last attempt"},
		{test_reserved_dependent, RING_LEVEL_1_3,
		 "a restart reserves a key whose dependency is open again"},
		{test_resumed_node, RING_LEVEL_1_5,
		 "a key waits for space until a node resumes"},
		{test_withdrawn_dependency, RING_LEVEL_1_2,
		 "a withdrawn top-level submission fails its dependents"},
		{test_offered_dependent, RING_LEVEL_1_2,
		 "a ready key is not taken after its dependency is retried"},
		{test_small_queues, RING_LEVEL_1_2,
		 "small queues avoid each other's nodes"},
		{test_forced_finish, 12,
		 "a forced finish discards a top-level job, but not a claim"},
		{test_long_failure, 12,
		 "a job's own failure after an hour keeps the earlier ones"},
		{test_lost_lease, 12,
		 "a lost lease uses up no attempt, unless there is only one"},
		{test_flapping_node, 12,
		 "a last attempt does not wait for a flapping node"},
	};

	for (size_t i = 0; i < sizeof(rules) / sizeof(*rules); i++) {
		for (unsigned is_new = 0; is_new <= 1; is_new++) {
			rules[i].test(rules[i].level - 1 + is_new, is_new);
			rig_free(g);
		}
		ok("only from level %u on, %s", rules[i].level,
		   rules[i].new_rule);
	}
	return 0;
}
