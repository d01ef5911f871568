/* SPDX-License-Identifier: MIT */
/* Dependencies of keys that are submitted again, and cycles among them. */
#include "gossip/base/hash.h"
#include "tests/unit/machine/memory_rig.h"

#define N_QUEUES 3
#define N_KEYS	 9

static int submit_after(uint32_t q, const char *name, const char *after)
{
	return ask(q, (struct ring_op){
			      .type = RING_SUBMIT,
			      .name = name,
			      .args = {.is_again = 1,
				       .is_complete = 1,
				       .after = {after, strlen(after) + 1}}});
}

static void finish_ready(uint32_t q, const char *name)
{
	check_int(key(q, name)->state, RING_OFFERED);
	check_int(act(q, RING_KEEP, name), 0);
	snapshot();
}

static void test_old_level(void)
{
	world_begin(RING_LEVEL_1_2, RING_KEEP_S, 1);
	uint32_t in = make_queue("in"), out = make_queue("out");

	check_int(submit(out, "merge", 0), 0);
	check_int(submit(in, "late", 0), 0);
	check_int(submit_after(out, "merge", "in/"), -ELOOP);
	check_int(submit_after(out, "merge", "in/late"), -ELOOP);
	world_end("below level 5, a key cannot wait for a newer one");
}

static void test_own_queue(void)
{
	world_begin(RING_LEVEL, RING_KEEP_S, 1);
	uint32_t q = make_queue("q");

	check_int(submit(q, "old", 0), 0);
	check_int(submit_after(q, "merge", "q/"), 0);
	check_int(submit_after(q, "publish", "merge"), 0);
	check_int(submit(q, "new", 0), 0);
	check_int(submit_after(q, "merge", "q/"), 0);
	finish_ready(q, "old");
	check_int(key(q, "merge")->state, RING_BLOCKED);
	finish_ready(q, "new");
	finish_ready(q, "merge");
	finish_ready(q, "publish");
	for (unsigned i = 0; i < RING_AFTER_MAX; i++)
		check_int(submit(q, named("%u", i), 0), 0);
	check_int(submit_after(q, "merge", "q/"), -E2BIG);
	check_int(key(q, "merge")->state, RING_DONE);
	world_end("in its own queue, a key waits for new inputs only");
}

/* Key i is in queue i % N_QUEUES, and waits for the keys in the bits of
 * awaits[i]. Return the keys that can be reached from set. */
static unsigned closure(const unsigned *awaits, unsigned set)
{
	for (unsigned i = 0; i < N_KEYS * N_KEYS; i++)
		if (set >> i % N_KEYS & 1U)
			set |= awaits[i % N_KEYS];
	return set;
}

static void change_at_random(const uint32_t *queues, unsigned *awaits,
			     uint64_t dice)
{
	unsigned from = dice % N_KEYS, to = (dice >> 16U) % N_KEYS;
	unsigned set = 1U << to;
	char after[16];

	(void)snprintf(after, sizeof(after), "q%u/%u", to % N_QUEUES, to);
	if (to % N_QUEUES != from % N_QUEUES && (dice >> 32U) % 3 == 0) {
		after[strlen("q0/")] = '\0';
		for (unsigned i = to % N_QUEUES; i < N_KEYS; i += N_QUEUES)
			set |= 1U << i;
	}
	bool is_cycle = closure(awaits, set) >> from & 1U;
	uint32_t q = queues[from % N_QUEUES];

	check_int(submit_after(q, named("%u", from), after),
		  is_cycle ? -ELOOP : 0);
	if (!is_cycle)
		awaits[from] = set;
	struct ring_search *s = ring_search_create();
	size_t n = 0, expected = 0;

	ring_search_add(s, key(q, named("%u", from)));
	while (!machine_search_step(w.k, s, 1 + from))
		;
	ring_search_found(s, &n);
	ring_search_destroy(s);
	for (unsigned i = 0; i < N_KEYS; i++)
		expected += closure(awaits, awaits[i]) >> from & 1U;
	check_int(n, expected);
}

static void test_cycles(uint64_t seed)
{
	uint32_t queues[N_QUEUES];
	unsigned awaits[N_KEYS] = {0};

	world_begin(RING_LEVEL, RING_KEEP_S, 1);
	for (unsigned i = 0; i < N_QUEUES; i++)
		queues[i] = make_queue(named("q%u", i));
	for (unsigned i = 0; i < N_KEYS; i++)
		check_int(submit(queues[i % N_QUEUES], named("%u", i), 0), 0);
	for (unsigned round = 0; round < 20; round++) {
		for (unsigned i = 0; i < 20; i++, seed++)
			change_at_random(queues, awaits,
					 hash_bytes(&seed, sizeof(seed)));
		snapshot();
		unsigned done = 0;

		for (unsigned j = 0; j < N_KEYS * N_KEYS; j++) {
			unsigned i = j % N_KEYS;
			uint32_t q = queues[i % N_QUEUES];

			if (key(q, named("%u", i))->state == RING_OFFERED)
				check_int(act(q, RING_KEEP, named("%u", i)), 0);
			if (key(q, named("%u", i))->state == RING_DONE)
				done |= 1U << i;
		}
		check_int(done, (1U << N_KEYS) - 1);
	}
	world_end("exactly the cycles are refused, and all keys can finish");
}

static void run(uint64_t seed)
{
	test_old_level();
	test_own_queue();
	test_cycles(seed);
}

int main(void)
{
	return scratch_run(run, 0);
}
