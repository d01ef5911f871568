/* SPDX-License-Identifier: MIT */
/* Keys whose checkpoints were refused for lack of disk space. */
#include "tests/unit/machine/memory_rig.h"

static void set_disk(enum ring_disk disk)
{
	begin_entry(1);
	machine_put_share(&w.entry, &(struct machine_share){.id = w.me.id,
							    .boot = w.me.boot,
							    .epoch = w.me.epoch,
							    .weight = 100,
							    .disk = disk});
	commit();
	pass(0);
}

/* Add a node that has space, but no known workers. */
static void add_node(void)
{
	uint64_t epoch = w.me.epoch;

	begin_entry(1);
	machine_put_up(&w.entry, &(struct machine_up){.id = {{2}},
						      .boot = 1,
						      .name = "n2",
						      .level = RING_LEVEL});
	commit();
	w.me.epoch = epoch;
}

static void refuse(uint32_t q, const char *name, enum ring_op_type type,
		   enum ring_disk disk)
{
	check_int(act(q, RING_TAKE, name), 0);
	check_int(ask(q, (struct ring_op){.type = type,
					  .name = name,
					  .note = "failed",
					  .note_len = 6,
					  .args.is_note_refused = 1,
					  .args.disk = disk}),
		  0);
}

static void add_worker(uint32_t q, bool is_by_name)
{
	check_int(ask(q, (struct ring_op){.type = RING_DEMAND,
					  .token = 1,
					  .args.is_by_name = is_by_name}),
		  0);
}

static enum ring_obstacle_kind obstacle(uint32_t q)
{
	return machine_queue_obstacle(w.k, q, w.now_ms, w.now_ms * 1000).kind;
}

/* Submit "k" to a new queue, or to the top level if queue is NULL. */
static uint32_t begin(const char *queue)
{
	world_begin(RING_LEVEL, RING_KEEP_S, 16);
	uint32_t q = queue != NULL ? make_queue(queue) : RING_TOP;

	pass(HOUR_MS);
	check_int(submit(q, "k", 0), 0);
	return q;
}

static void test_wait(const char *queue)
{
	uint32_t q = begin(queue);

	refuse(q, "k", RING_GIVE, RING_DISK_FULL);
	snapshot();
	pass(MINUTE_MS - SECOND_MS);
	check_int(obstacle(q), RING_OBSTACLE_NONE);
	restart();
	check_int(pass(HOUR_MS), 0);
	check_int(obstacle(q), RING_OBSTACLE_DISK);
	check_int(key(q, "k")->state, RING_DELAYED);
	check_int(key(q, "k")->attempts, 0);
	set_disk(RING_DISK_LOW);
	check_int(obstacle(q), RING_OBSTACLE_NONE);
	fail(q, "k", RING_GIVE);
	check_int(key(q, "k")->attempts, 1);
	world_end("a key waits for space without causing log entries");
}

static void test_final(void)
{
	uint32_t q = begin("q");

	refuse(q, "k", RING_PARK, RING_DISK_FULL);
	check_int(key(q, "k")->state, RING_PARKED);
	check_int(set_policy(q, RING_POLICY_ATTEMPTS, 1), 0);
	check_int(submit(q, "single", 0), 0);
	refuse(q, "single", RING_GIVE, RING_DISK_FULL);
	check_int(key(q, "single")->state, RING_PARKED);
	world_end("a key that must not run again is parked");
}

static void test_backoff(void)
{
	uint32_t q = begin(NULL);

	for (unsigned i = 0; i < 6; i++) {
		refuse(q, "k", RING_GIVE, RING_DISK_OK);
		check_int(key(q, "k")->backoff_ms, SECOND_MS << i);
		pass(MINUTE_MS);
	}
	world_end("if the space is back by each failure, the backoff grows");
}

static void test_backlog(void)
{
	uint32_t q = begin("q");

	for (int i = 0; i < 2 * RING_WINDOW; i++) {
		check_int(submit(q, named("%d", i), 0), 0);
		refuse(q, named("%d", i), RING_GIVE, RING_DISK_FULL);
	}
	succeed(q, "k");
	add_node();
	snapshot();
	pass(MINUTE_MS);
	check_int(key(q, "0")->state, RING_OFFERED);
	check_int(act(q, RING_TAKE, "0"), -ENOENT);
	check(queue(q)->n_waiting < RING_WINDOW,
	      "recover/ has room for others");
	check_int(submit(q, "other", 0), 0);
	add_worker(q, false);
	add_worker(q, false);
	check_int(key(q, "other")->state, RING_HELD);
	check_int(queue(q)->n_running, 1);
	pass(MINUTE_MS);
	check_int(pass(HOUR_MS), 0);
	set_disk(RING_DISK_OK);
	check_int(queue(q)->n_running, 2);
	check_int(queue(q)->n_delayed, 0);
	world_end("on a node without space, other keys pass those that wait");
}

static void test_order(void)
{
	const struct ring_args grouped = {.group = {"g", 1}};
	uint32_t q = begin("q");

	succeed(q, "k");
	check_int(set_policy(q, RING_POLICY_GROUP_LIMIT, 1), 0);
	check_int(submit_with(q, "first", 0, grouped), 0);
	check_int(submit_with(q, "second", 0, grouped), 0);
	refuse(q, "first", RING_GIVE, RING_DISK_FULL);
	add_node();
	pass(MINUTE_MS);
	add_worker(q, false);
	pass(MINUTE_MS);
	check_int(queue(q)->n_running, 0);
	set_disk(RING_DISK_OK);
	check_int(key(q, "first")->state, RING_HELD);
	world_end("in an ordered group, no key overtakes one that waits for "
		  "space");
}

static void test_watchers(void)
{
	uint32_t q = begin("q");

	add_worker(q, true);
	snapshot();
	check_int(machine_queue_id(w.twin, q)->n_watching, 1);
	check_int(key(q, "k")->state, RING_OFFERED);
	restart();
	check_int(queue(q)->n_watching, 0);
	world_end("a worker that watches recover/ is stored, and gets no key");
}

static void run(uint64_t seed)
{
	(void)seed;
	test_wait("q");
	test_wait(NULL);
	test_final();
	test_backoff();
	test_backlog();
	test_order();
	test_watchers();
}

int main(void)
{
	return scratch_run(run, 0);
}
