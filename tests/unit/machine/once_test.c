/* SPDX-License-Identifier: MIT */
/* How long a success of `once` is remembered. */
#include "tests/unit/machine/memory_rig.h"

#define N_NAMES 20

/* The leader forgets the keys of the top level with an entry of its own. */
static void pass_weeks(unsigned n)
{
	pass(n * KEEP_MS + SECOND_MS);
	begin_entry(0);
	commit();
}

static void claim_once(uint32_t q, const char *name, uint32_t retain_s)
{
	check_int(ask(q, (struct ring_op){.type = RING_CLAIM,
					  .name = name,
					  .args.flags = RING_FLAG_ONCE,
					  .args.retain_s = retain_s}),
		  0);
}

/* Successes of `once` alternate with keys that expire. */
static void fill(uint32_t q)
{
	for (int i = 0; i < N_NAMES; i++) {
		check_int(run_once(q, named("once-%d", i)), 0);
		check_int(run_job(q, named("job-%d", i), 0), 0);
	}
}

static uint32_t begin(unsigned level, bool is_top)
{
	world_begin(level, RING_KEEP_S, 16);
	return is_top ? RING_TOP : make_queue("q");
}

static void unset_keep(uint32_t q)
{
	if (q != RING_TOP)
		mark(q, RING_MARK_DEFAULT_KEEP);
	else
		check_int(ask(q, (struct ring_op){.type = RING_SET_POLICY,
						  .id = RING_POLICY_KEEP,
						  .token = RING_KEEP_S,
						  .args.is_unlink = 1}),
			  0);
}

static void test_default(bool is_top)
{
	uint32_t q = begin(RING_LEVEL, is_top);

	fill(q);
	claim_once(q, "slot", 60);
	check_int(act(q, RING_KEEP, "slot"), 0);
	claim_once(q, "closed", 0);
	check_int(
		ask(q, (struct ring_op){.type = RING_KEEP,
					.name = "closed",
					.args.outcome = RING_OUTCOME_SKIPPED}),
		0);
	snapshot();
	pass_weeks(500);
	check_int(queue(q)->n_done, N_NAMES);
	check_int(run_once(q, "once-0"), -EEXIST);
	check_int(act(q, RING_FINISH, "once-0"), 0);
	check_int(run_once(q, "once-0"), 0);
	world_end("only a success of once without slots outlasts the default "
		  "keep");
}

static void test_set_later(bool is_top)
{
	uint32_t q = begin(RING_LEVEL, is_top);

	fill(q);
	pass_weeks(1);
	check_int(run_job(q, "recent", 0), 0);
	check_int(set_policy(q, RING_POLICY_KEEP, RING_KEEP_S), 0);
	pass_weeks(0);
	check_int(queue(q)->n_done, 1);
	check_int(run_once(q, "weekly"), 0);
	snapshot();
	pass_weeks(1);
	check_int(queue(q)->n_done, 0);
	fill(q);
	unset_keep(q);
	pass_weeks(1);
	check_int(queue(q)->n_done, N_NAMES);
	world_end("setting keep, even to its default, expires earlier "
		  "successes");
}

static void test_set_for_cluster(void)
{
	world_begin(RING_LEVEL, RING_KEEP_S / 2, 16);
	uint32_t q = make_queue("q");

	fill(q);
	fill(RING_TOP);
	pass_weeks(1);
	check_int(queue(q)->n_done + queue(RING_TOP)->n_done, 0);
	world_end("the cluster's keep expires successes of once");
}

static void test_upgrade(bool is_top)
{
	uint32_t q = begin(11, is_top);

	fill(q);
	pass_weeks(1);
	check_int(queue(q)->n_done, 0);
	fill(q);
	begin_entry(1);
	machine_put_level(&w.entry, 12, machine_settings(w.k));
	commit();
	pass_weeks(1);
	check_int(queue(q)->n_done, N_NAMES);
	world_end("successes from level 11 become permanent at level 12");
}

static void test_removed_queue(void)
{
	uint32_t q = begin(RING_LEVEL, false);

	fill(q);
	check_int(act(q, RING_REMOVE_QUEUE, ""), 0);
	pass(SECOND_MS);
	check_int(memory_of(w.k).used, 0);
	world_end("a removed queue takes its permanent keys with it");
}

static void run(uint64_t seed)
{
	(void)seed;
	for (int is_top = 0; is_top <= 1; is_top++) {
		test_default(is_top);
		test_set_later(is_top);
		test_upgrade(is_top);
	}
	test_set_for_cluster();
	test_removed_queue();
}

int main(void)
{
	return scratch_run(run, 0);
}
