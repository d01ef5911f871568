/* SPDX-License-Identifier: MIT */
/* Which keys and queues count for the half that unprivileged users share. */
#include "tests/unit/machine/memory_rig.h"

#define NOTE	    10000 /* With this note, a key takes 1% of the limit. */
#define MOUNT_OWNER 500

/* Submit up to n keys as uid, and return how many were accepted. */
static unsigned fill(uint32_t q, uint32_t uid, unsigned n)
{
	unsigned i = 0;

	w.uid = uid;
	while (i < n && submit(q, named("%u-%u", uid, i), NOTE) == 0)
		i++;
	return i;
}

static void test_backlog(uint32_t owner)
{
	world_begin(10, RING_KEEP_S, 1);
	w.owner = owner;
	uint32_t q = make_queue("q");

	check_int(fill(q, owner, 60), 60);
	check_int(fill(RING_TOP, 1000, 1), 0);
	begin_entry(1);
	machine_put_level(&w.entry, 11, machine_settings(w.k));
	commit();
	snapshot();
	check_int(fill(RING_TOP, 1000, 100), 22);
	check(fill(RING_TOP, 1001, 100) < 22, "the total limit applies");
	check(memory_of(w.k).used <= MIB, "the limit is exceeded");
	world_end("from level 11, an owner's backlog leaves room for users");
}

static void test_half(void)
{
	world_begin(RING_LEVEL, RING_KEEP_S, 1);
	uint32_t q = make_queue("q");

	check_int(fill(q, 1000, 100) + fill(q, 1001, 100) + fill(q, 1002, 100),
		  45);
	check_int(fill(q, 0, 30), 30);
	check(memory_of(w.k).is_refused, "the refusal is reported");
	for (unsigned i = 0; i < 10; i++)
		succeed(q, named("1000-%u", i));
	check(!memory_of(w.k).is_refused, "evictable keys make room");
	snapshot();
	check_int(fill(q, 1003, 5), 5);
	w.uid = 0;
	check_int(set_policy(q, RING_POLICY_KEEP, RING_KEEP_S), 0);
	snapshot();
	check_int(fill(q, 1004, 1), 0);
	world_end("users together can pin only half of the memory");
}

/* Create up to n queues as uid, and return how many were accepted. */
static unsigned make_queues(uint32_t uid, unsigned n)
{
	unsigned i = 0;

	w.uid = uid;
	while (i < n &&
	       act(RING_TOP, RING_MAKE_QUEUE, named("%u-%u", uid, i)) == 0)
		i++;
	return i;
}

static uint32_t make_finished_batch(uint32_t uid)
{
	w.uid = uid;
	uint32_t q = make_queue(named("batch-%u", uid));

	mark(q, RING_MARK_OWN);
	mark(q, RING_MARK_DELIVERED);
	return q;
}

static void test_owners_queues(uint32_t owner, unsigned level, unsigned n_left)
{
	world_begin(level, RING_KEEP_S, 1);
	w.owner = owner;
	make_queues(owner, RING_QUEUES_MAX - 10);
	snapshot();
	check_int(make_queues(1000, 20), n_left);
	world_end(named("at level %u, the queues of owner %u leave %u to users",
			level, owner, n_left));
}

static void test_half_of_queues(void)
{
	const unsigned quarter = RING_QUEUES_MAX / 4;

	world_begin(RING_LEVEL, RING_KEEP_S, 1);
	uint32_t roots = make_finished_batch(0);
	uint32_t users = make_finished_batch(1003);

	check_int(make_queues(1000, quarter + 1), quarter);
	check_int(make_queues(1001, quarter + 1), quarter);
	check_int(make_queues(1002, 1), 0);
	check(queue(roots) != NULL && queue(users) == NULL, "the wrong batch");
	world_end("users share half of the queues, and evict only from it");
}

static void run(uint64_t seed)
{
	(void)seed;
	test_backlog(0);
	test_backlog(MOUNT_OWNER);
	test_half();
	test_owners_queues(0, 10, 0);
	test_owners_queues(0, RING_LEVEL, 10);
	test_owners_queues(MOUNT_OWNER, 10, 0);
	test_owners_queues(MOUNT_OWNER, RING_LEVEL, 10);
	test_half_of_queues();
}

int main(int argc, char **argv)
{
	return scratch_run(run, check_seed(argc, argv));
}
