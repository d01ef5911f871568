/* SPDX-License-Identifier: MIT */
/* The queue policy `protect`. The state machine enforces it, because the node that
 * sends an unlink may not have applied the policy yet. */
#include "tests/unit/machine/memory_rig.h"

static int unlink_key(uint32_t q, const char *name)
{
	return ask(q, (struct ring_op){.type = RING_FINISH,
				       .name = name,
				       .args.is_unlink = 1});
}

static uint32_t begin(void)
{
	world_begin(RING_LEVEL, RING_KEEP_S, 1);
	uint32_t q = make_queue("q");

	check_int(set_policy(q, RING_POLICY_PROTECT, 1), 0);
	snapshot();
	return q;
}

static void test_job(void)
{
	uint32_t q = begin();

	check_int(submit(q, "k", 0), 0);
	check_int(unlink_key(q, "k"), -EPERM);
	check_int(act(q, RING_TAKE, "k"), 0);
	check_int(unlink_key(q, "k"), -EPERM);
	check_int(act(q, RING_REMOVE_QUEUE, NULL), -ENOTEMPTY);
	check_int(act(q, RING_KEEP, "k"), 0);
	check_int(unlink_key(q, "k"), -EPERM);
	check_int(act(q, RING_REMOVE_QUEUE, NULL), -EPERM);
	check_int(act(q, RING_FINISH, "k"), 0);
	check_int(act(q, RING_REMOVE_QUEUE, NULL), 0);
	world_end("a protected job and its record cannot be unlinked");
}

static void test_claim(void)
{
	uint32_t q = begin();

	check_int(act(q, RING_CLAIM, "k"), 0);
	check_int(unlink_key(q, "k"), 0);
	check_int(act(q, RING_CLAIM, "k"), 0);
	check_int(act(q, RING_RETURN, "k"), 0);
	check_int(unlink_key(q, "k"), -EPERM);
	check_int(set_policy(q, RING_POLICY_PROTECT, 0), 0);
	check_int(unlink_key(q, "k"), 0);
	world_end("a plain claim is protected only after it has been offered");
}

static void test_level_5(void)
{
	world_begin(RING_LEVEL_1_3, RING_KEEP_S, 1);
	check_int(set_policy(make_queue("q"), RING_POLICY_PROTECT, 1), -EINVAL);
	world_end("the policy needs feature level 6");
}

static void run(uint64_t seed)
{
	(void)seed;
	test_job();
	test_claim();
	test_level_5();
}

int main(void)
{
	return scratch_run(run, 0);
}
