/* SPDX-License-Identifier: MIT */
/* What is finished never stops what is new: which keys and queues give way, and
 * who is refused if none may. */
#include "tests/unit/machine/memory_rig.h"

#define NOTE 2000
#define N    3000 /* jobs that take the limit six times */

static uint32_t begin(void)
{
	world_begin(RING_LEVEL, RING_KEEP_S, 1);
	return make_queue("app");
}

/* Run up to n jobs, and return how many were accepted. */
static unsigned flood(uint32_t q, const char *prefix, unsigned n)
{
	unsigned i = 0;

	for (; i < n && run_job(q, named("%s%u", prefix, i), NOTE) == 0; i++)
		check(memory_of(w.k).used <= MIB, "over the limit at %u", i);
	check(i == n || w.answer.rc == -ENOSPC, "%d", w.answer.rc);
	return i;
}

static bool is_whole(uint32_t q, const char *name)
{
	return key(q, name) != NULL && key(q, name)->note_len == NOTE;
}

static void test_order(void)
{
	uint32_t q = begin(), quiet = make_queue("quiet");

	check_int(run_job(quiet, "old", NOTE), 0);
	check_int(submit(q, "failed", 0), 0);
	fail(q, "failed", RING_PARK);
	check_int(act(q, RING_RETRY, "failed"), 0);
	succeed(q, "failed");
	check_int(flood(q, "a", 400), 400);
	check(is_whole(q, "a0") && queue(q)->stripped_us == 0, "there is room");

	check_int(flood(q, "b", 400), 400);
	check(key(q, "a0")->flags & RING_FLAG_NOTE_LOST, "the oldest note");
	check_int(key(q, "a0")->note_len, 0);
	check_int(queue(q)->n_evicted, 0);
	check_int(act(q, RING_RETRY, "a0"), -ENODATA);
	check_int(submit(q, "a0", 0), -EEXIST);
	check_int(key(q, "failed")->extra->n_history, 1);
	check_int(ring_key_attempt(key(q, "failed")), 3);
	check_int(act(q, RING_RETRY, "failed"), 0); /* it had no note to lose */
	snapshot();

	check_int(flood(q, "c", N), N);
	check(key(q, "b399") == NULL, "the oldest are forgotten");
	check(is_whole(q, named("c%u", N - 150)), "the newest are whole");
	check(is_whole(quiet, "old"), "a small queue loses nothing");
	for (unsigned i = 0; i < N; i++) {
		const struct ring_key *k = key(q, named("c%u", i));

		check(k == NULL || k->since_us > queue(q)->evicted_us, "%u", i);
		check(k == NULL || (k->note_len > 0) == (k->since_us >
							 queue(q)->stripped_us),
		      "%u", i);
	}
	check(!memory_of(w.k).is_full, "it is no alarm");
	world_end("the oldest done keys lose their details, and are then "
		  "forgotten");
}

/* q has the memory, and none of its done keys may give way. */
static void is_refused_alone(uint32_t q)
{
	unsigned n = flood(q, "k", N);
	struct ring_memory m = memory_of(w.k);

	check(n < N && is_whole(q, "k0"), "%u", n);
	check(m.used > MIB * 89 / 100 && m.used <= MIB * 9 / 10, "a tenth");
	check(m.is_full && m.largest == queue(q), "it is named");
	check_int(run_once(RING_TOP, "nightly"), 0);
	check_int(act(RING_TOP, RING_CLAIM, "x"), 0);
	uint32_t other = make_queue("other");

	check_int(flood(other, "k", 500), 500);
	check(is_whole(other, "k499"), "its result can be read");
	snapshot();
}

static void test_asked_for(void)
{
	uint32_t q = begin();

	check_int(set_policy(q, RING_POLICY_KEEP, RING_KEEP_S), 0);
	is_refused_alone(q);
	check_int(submit(q, "more", NOTE), -ENOSPC);
	mark(q, RING_MARK_DEFAULT_KEEP);
	check(!memory_of(w.k).is_full, "it has room again");
	check_int(flood(q, "more", 500), 500);
	world_end("when memory is short, a queue with an explicit keep refuses "
		  "keys first");

	q = begin();
	check_int(submit(q, "early", 0), 0);
	mark(q, RING_MARK_OPEN);
	check(machine_queue_id(w.k, q)->is_mixed, "a key was there before");
	mark(q, RING_MARK_DELIVERED);
	succeed(q, "early");
	mark(q, RING_MARK_OPEN);
	check_int(submit_with(q, "item", 0,
			      (struct ring_args){.is_exclusive = 1}),
		  0);
	check(!machine_queue_id(w.k, q)->is_mixed, "it has only the batch");
	check_int(submit(q, "late", 0), 0);
	check(machine_queue_id(w.k, q)->is_mixed, "a key has come since");
	world_end("a queue knows whether it has other work than its batch");

	q = begin();
	mark(q, RING_MARK_OPEN);
	is_refused_alone(q);
	mark(q, RING_MARK_DELIVERED);
	check_int(flood(q, "more", 500), 500);
	world_end("a batch is exempt from eviction until it is delivered");

	q = begin();
	check_int(submit(q, "first", 0), 0);
	check_int(submit_with(RING_TOP, "sum", 0, after("app/")), 0);
	succeed(q, "first");
	is_refused_alone(q);
	succeed(RING_TOP, "sum");
	check_int(flood(q, "more", 500), 500);
	world_end("a queue on which an unfinished key depends is exempt from "
		  "eviction");

	world_begin(RING_LEVEL, RING_KEEP_S + 1, 1);
	check(flood(make_queue("app"), "k", N) < N, "it is refused");
	world_end("the ring's keep counts as set for its queues");

	world_begin(RING_QUEUES_LEVEL, RING_KEEP_S, 1);
	q = make_queue("app");
	check(flood(q, "k", N) < N && memory_of(w.k).used > MIB * 99 / 100,
	      "level 3 has no last tenth");
	begin_entry(1);
	machine_put_level(&w.entry, RING_LEVEL, machine_settings(w.k));
	commit();
	check_int(submit(q, "more", NOTE), -ENOSPC);
	check(is_whole(q, "k0"), "nothing is evicted");
	world_end("a queue of an earlier release keeps all that it has");
}

static void test_pins(void)
{
	uint32_t q = begin(), later = make_queue("later");

	check_int(run_once(q, "cron"), 0);
	check_int(run_job(q, "input", NOTE), 0);
	check_int(submit_with(later, "user", 0, after("app/input")), 0);
	fail(later, "user", RING_PARK);
	snapshot();
	check_int(flood(q, "a", N), N);
	check_int(run_once(q, "cron"), -EEXIST);
	check(is_whole(q, "input"), "it is needed for the next run");
	check_int(act(later, RING_RETRY, "user"), 0);
	succeed(later, "user");
	check_int(flood(q, "b", 50), 50);
	check(key(q, "input") == NULL, "it is needed no more");
	world_end("keys of once and dependencies are not evicted");
}

static void test_backlog(void)
{
	unsigned n = 0;
	uint32_t q = begin();

	check_int(set_policy(q, RING_POLICY_BACKOFF, 0), 0);
	while (submit(q, named("k%u", n), 0) == 0)
		n++;
	check(memory_of(w.k).is_backlog, "the remedy is workers");
	for (unsigned i = 0; i < n; i++) {
		fail(q, named("k%u", i), RING_GIVE);
		fail(q, named("k%u", i), RING_PARK);
	}
	check(memory_of(w.k).used <= MIB * 9 / 10, "failures take no more");
	check_int(ring_key_attempt(key(q, "k7")), 3);
	check(ring_key_error(key(q, "k7")) != NULL, "it says why");
	check_int(act(q, RING_RETRY, "k7"), 0);
	check_int(act(q, RING_TAKE, "k7"), 0);
	check_int(ask(q, (struct ring_op){.type = RING_NOTE,
					  .name = "k7",
					  .note = filler,
					  .note_len = NOTE}),
		  0);
	world_end("the failures of a backlog fit, and its running keys can "
		  "write notes");

	begin();
	for (n = 0; submit(RING_TOP, named("k%u", n), NOTE) == 0;)
		n++;
	for (n = 0; n < 100; n++)
		check_int(run_once(RING_TOP, named("cron%u", n)), 0);
	world_end("cron jobs go on beside a backlog at the top level");
}

static void test_users(void)
{
	begin();
	w.uid = 1000;
	uint32_t q = make_queue("his");

	check_int(flood(q, "k", N), N);
	check_int(set_policy(q, RING_POLICY_KEEP, RING_KEEP_S), -ENOSPC);
	w.uid = 1001;
	check_int(submit(RING_TOP, "hers", NOTE), 0);
	world_end("evictable keys are charged to no user, and cannot be pinned "
		  "beyond a user's quota");
}

static void test_slices(void)
{
	uint32_t q = begin();

	set_limit(16);
	for (unsigned i = 0; i < 2 * N; i++)
		check_int(run_job(q, named("k%u", i), NOTE), 0);
	set_limit(1);
	check(memory_of(w.k).used > 8 * MIB, "one entry does a slice");
	snapshot();
	check(pass(0) > 4 && memory_of(w.k).used < MIB, "the timer the rest");
	world_end("a lower limit evicts in slices");
}

static uint32_t make_batch(const char *name)
{
	uint32_t q = make_queue(name);

	mark(q, RING_MARK_OWN);
	return q;
}

static void test_batches_expire(void)
{
	uint32_t app = begin(), done = make_batch("done");
	uint32_t left = make_batch("left"), served = make_batch("served");
	uint32_t paused = make_batch("paused");

	mark(app, RING_MARK_OPEN);
	check_int(run_job(done, "k", 0), 0);
	mark(done, RING_MARK_DELIVERED);
	for (unsigned i = 0; i < N / 2; i++)
		check_int(submit(left, named("k%u", i), 0), 0);
	fail(left, "k0", RING_PARK);
	check_int(
		ask(served, (struct ring_op){.type = RING_DEMAND, .token = 1}),
		0);
	check_int(set_policy(paused, RING_POLICY_PAUSED, 1), 0);
	snapshot();
	pass(KEEP_MS - MINUTE_MS);
	check(queue(done) && queue(left) && !queue(app)->evicts, "not yet");
	check(pass(MINUTE_MS) > 1, "it takes slices");
	check(queue(done) == NULL && queue(left) == NULL, "they are removed");
	check(queue(served) && queue(paused) && queue(app)->evicts, "in use");
	check_int(memory_of(w.k).used, 0);
	restart(); /* which ends the worker */
	pass(KEEP_MS - 1);
	check(queue(served) != NULL, "keep counts from the last worker");
	pass(1);
	check(queue(served) == NULL, "it is removed");
	world_end("the queue of a batch is removed when its keep expires");
}

static void test_batch_unpinned(void)
{
	begin();
	uint32_t q = make_batch("batch");

	check_int(submit(q, "k", 0), 0);
	check_int(submit_with(RING_TOP, "sum", 0, after("batch/")), 0);
	pass(KEEP_MS);
	check(queue(q) != NULL, "a key depends on it");
	check_int(act(RING_TOP, RING_FINISH, "sum"), 0);
	snapshot();
	begin_entry(0);
	commit();
	compare_twin();
	check(queue(q) == NULL, "it is removed");
	world_end("all replicas remove a batch when its last dependent goes");
}

static void test_batches_give_way(void)
{
	uint32_t app = begin(), open = make_batch("open");
	uint32_t older = make_batch("older"), newer = make_batch("newer");

	check_int(submit(older, "k", 0), 0);
	fail(older, "k", RING_PARK);
	mark(older, RING_MARK_DELIVERED);
	mark(newer, RING_MARK_DELIVERED);
	for (unsigned i = 4; i < RING_QUEUES_MAX; i++)
		make_queue(named("q%u", i));
	snapshot();
	make_queue("one");
	check(queue(older) == NULL && queue(newer) != NULL, "the oldest");
	make_queue("two");
	check_int(act(RING_TOP, RING_MAKE_QUEUE, "three"), -ENOSPC);
	check(queue(app) != NULL && queue(open) != NULL, "no others");
	world_end("a new queue takes the place of the oldest finished batch");
}

static uint64_t dice;

static uint32_t roll(uint32_t n)
{
	return (uint32_t)(check_random(&dice) % n);
}

/* Most of these are refused, since the key is in another state. */
static void act_at_random(uint32_t q, const char *name)
{
	static const enum ring_op_type types[] = {
		RING_TAKE, RING_KEEP, RING_RETRY, RING_CANCEL, RING_FINISH};
	char target[32];

	(void)snprintf(target, sizeof(target), "q%u/k%u", roll(3), roll(300));
	if (roll(30) == 0)
		target[3] = '\0'; /* the whole queue */
	switch (roll(8)) {
	case 0:
		submit_with(q, name, roll(8000), after(target));
		break;
	case 1:
		if (act(q, RING_TAKE, name) == 0)
			ask(q,
			    (struct ring_op){.type = RING_GIVE,
					     .name = name,
					     .note = filler,
					     .note_len = roll(RING_ERROR_MAX)});
		break;
	case 2:
	case 3:
		act(q, types[roll(5)], name);
		break;
	default:
		submit(q, name, roll(8000));
		if (act(q, RING_TAKE, name) == 0)
			act(q, RING_KEEP, name);
	}
}

static void test_random(void)
{
	uint64_t n_stripped = 0;

	begin();
	for (unsigned i = 0; i < 12000; i++) {
		w.uid = 0;
		act(RING_TOP, RING_MAKE_QUEUE, named("q%u", roll(3)));
		uint32_t q = (uint32_t)w.answer.id;

		n_stripped += queue(q)->stripped_us != 0;
		if (roll(100) == 0)
			mark(q, roll(3) == 0 ? roll(RING_N_MARKS)
					     : RING_MARK_DELIVERED);
		if (roll(1000) == 0)
			set_policy(q, RING_POLICY_KEEP, roll(1000));
		w.uid = roll(10) == 0;
		act_at_random(q, named("k%u", roll(300)));
		check(memory_of(w.k).used <= MIB, "over the limit at %u", i);
		if (roll(500) == 0)
			restart();
		if (roll(100) == 0)
			pass(roll(40) == 0 ? KEEP_MS : roll(MINUTE_MS));
		if (roll(400) == 0)
			snapshot();
	}
	check(n_stripped > 0, "the memory was never short");
	world_end("whatever happens, the limit holds and the replicas agree");
}

static void run(uint64_t seed)
{
	dice = seed;
	test_random();
	test_order();
	test_asked_for();
	test_pins();
	test_backlog();
	test_users();
	test_slices();
	test_batches_expire();
	test_batch_unpinned();
	test_batches_give_way();
}

int main(int argc, char **argv)
{
	return scratch_run(run, check_seed(argc, argv));
}
