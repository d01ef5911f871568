/* SPDX-License-Identifier: MIT */
/* Queues that `map -Q` uses: their expiry, and their reservation for one command. */
#include "tests/unit/machine/memory_rig.h"

#define GZIP 1
#define RM   2

static int try_mark(uint32_t q, enum ring_mark which, uint64_t command)
{
	return ask(q, (struct ring_op){.type = RING_MARK_QUEUE,
				       .token = which,
				       .id = command});
}

static void submit_item(uint32_t q, const char *name)
{
	check_int(
		submit_with(q, name, 0, (struct ring_args){.is_batch_item = 1}),
		0);
}

static void add_worker(uint32_t q)
{
	check_int(ask(q, (struct ring_op){.type = RING_DEMAND, .token = 1}), 0);
}

static uint32_t create(const char *name)
{
	uint32_t q = make_queue(name);

	mark(q, RING_MARK_CREATED);
	mark(q, RING_MARK_OPEN);
	return q;
}

static void test_expiry(void)
{
	world_begin(RING_LEVEL, RING_KEEP_S, 1);
	uint32_t done = create("done"), left = create("left");
	uint32_t mixed = create("mixed"), tuned = create("tuned");
	uint32_t served = create("served"), raced = make_queue("raced");

	submit_item(left, "waiting");
	submit_item(left, "failed");
	fail(left, "failed", RING_PARK);
	check_int(submit(mixed, "job", 0), 0);
	check_int(set_policy(tuned, RING_POLICY_LIMIT, 0), 0);
	add_worker(served);
	check_int(submit(raced, "job", 0), 0);
	mark(raced, RING_MARK_CREATED);
	pass(HOUR_MS);
	submit_item(done, "item");
	succeed(done, "item");
	snapshot();
	pass(KEEP_MS - MINUTE_MS);
	check(queue(left) == NULL && queue(done), "only its result is newer");
	pass(MINUTE_MS);
	check(queue(done) == NULL, "it goes with its last result");
	check(queue(mixed) && queue(tuned) && queue(served) && queue(raced),
	      "somebody else uses them");
	check(!queue(served)->is_undelivered, "its batch has expired");
	world_end("a queue that map has created expires, unless it is in use");
}

static void open_item(uint32_t q)
{
	check_int(ask(q, (struct ring_op){.type = RING_SUBMIT,
					  .name = "item",
					  .args = {.flags = RING_FLAG_PARTIAL,
						   .is_batch_item = 1}}),
		  0);
}

/* Return a new queue whose item can be replaced. */
static uint32_t create_with_incomplete_item(const char *name)
{
	uint32_t q = create(name);

	open_item(q);
	check_int(ask(q, (struct ring_op){.type = RING_PARK,
					  .name = "item",
					  .args = {.is_producer = 1,
						   .is_implicit = 1}}),
		  0);
	return q;
}

static void test_existing_keys(unsigned level)
{
	world_begin(level, RING_KEEP_S, 1);
	uint32_t again = create("again"), refused = create("refused");
	uint32_t replaced = create_with_incomplete_item("replaced");
	uint32_t resumed = create_with_incomplete_item("resumed");

	submit_item(again, "item");
	fail(again, "item", RING_PARK);
	check_int(submit_with(again, "item", 0,
			      (struct ring_args){.is_again = 1}),
		  0);
	submit_item(refused, "item");
	check_int(submit(refused, "item", 0), -EEXIST);
	check_int(submit(replaced, "item", 0), 0);
	submit_item(resumed, "item");
	snapshot();
	pass(KEEP_MS + MINUTE_MS);
	check_int(queue(again) != NULL, level >= 13);
	check_int(queue(replaced) != NULL, level >= 13);
	check(queue(refused) == NULL && queue(resumed) == NULL,
	      "they have only items");
	world_end("from level 13, a resubmission or a replacement keeps the "
		  "queue");
}

static void test_reservation(void)
{
	world_begin(RING_LEVEL, RING_KEEP_S, 1);
	uint32_t q = make_queue("q");

	check_int(try_mark(q, RING_MARK_RESERVE, GZIP), 0);
	w.uid = 1001;
	check_int(try_mark(q, RING_MARK_CREATED, 0), -EPERM);
	check_int(try_mark(q, RING_MARK_RESERVE, GZIP), 0);
	check_int(try_mark(q, RING_MARK_RENEW, GZIP), 0);
	snapshot();
	check_int(try_mark(q, RING_MARK_RELEASE, RM), 0);
	check_int(try_mark(q, RING_MARK_RELEASE, GZIP), 0);
	check_int(try_mark(q, RING_MARK_RESERVE, RM), -EBUSY);
	check_int(try_mark(q, RING_MARK_RELEASE, GZIP), 0);
	check_int(try_mark(q, RING_MARK_RESERVE, RM), 0);
	check_int(try_mark(q, RING_MARK_RENEW, GZIP), -EBUSY);
	pass(RING_RESERVED_MS);
	check_int(try_mark(q, RING_MARK_RESERVE, GZIP), 0);
	add_worker(q);
	pass(RING_RESERVED_WORKING_MS - SECOND_MS);
	check_int(try_mark(q, RING_MARK_RESERVE, RM), -EBUSY);
	pass(SECOND_MS);
	check_int(try_mark(q, RING_MARK_RESERVE, RM), 0);
	world_end("a reservation lasts until its last release, or lapses");
}

static void test_level_11(void)
{
	world_begin(11, RING_KEEP_S, 1);
	uint32_t q = make_queue("q");

	for (enum ring_mark m = RING_MARK_CREATED; m < RING_N_MARKS; m++)
		check_int(try_mark(q, m, GZIP), -EINVAL);
	check_int(set_policy(q, RING_POLICY_ATTEMPTS, 3), 0);
	check(!queue(q)->has_attempts, "1.11.0 could not read that");
	world_end("level 11 has none of this");
}

static void run(uint64_t seed)
{
	(void)seed;
	test_expiry();
	test_existing_keys(12);
	test_existing_keys(RING_LEVEL);
	test_reservation();
	test_level_11();
}

int main(int argc, char **argv)
{
	return scratch_run(run, check_seed(argc, argv));
}
