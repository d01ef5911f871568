/* SPDX-License-Identifier: MIT */
/* Groups in the machine. Before each take a twin is loaded from the store, and
 * must come to the same result. */
#include "tests/unit/machine/memory_rig.h"

static uint32_t q;

static struct ring_args in(const char *group, int16_t priority)
{
	return (struct ring_args){.group = {group, strlen(group)},
				  .priority = priority};
}

/* Submit the words of names. A word's first letter is its group; `-` is none. */
static void add(const char *names)
{
	char name[16];

	for (int n; sscanf(names, "%15s%n", name, &n) == 1; names += n) {
		const char group[] = {name[0] != '-' ? name[0] : '\0', '\0'};

		check_int(submit_with(q, name, 0, in(group, 0)), 0);
	}
}

/* Let a worker ask once. Returns the key that it gets, or "". */
static const char *take(void)
{
	static char name[RING_NAME_MAX + 1];
	uint64_t window[RING_WINDOW];
	size_t n = machine_window(w.k, q, window);

	check_int(n, machine_window_size(w.k, q));
	snapshot();
	check_int(ask(q, (struct ring_op){.type = RING_DEMAND, .token = 1}), 0);
	check_int(queue(q)->n_idle, n == 0);
	check_int(ask(q, (struct ring_op){.type = RING_DEMAND, .id = 1}), 0);
	if (n == 0)
		return "";
	check_int(machine_find_id(w.k, window[0])->state, RING_HELD);
	(void)snprintf(name, sizeof(name), "%s",
		       machine_find_id(w.k, window[0])->name);
	return name;
}

/* Exactly these keys start, in this order, while none ends. */
static void starts(const char *names)
{
	char name[16];

	for (int n; sscanf(names, "%15s%n", name, &n) == 1; names += n) {
		const char *got = take();

		check(strcmp(got, name) == 0, "'%s' starts, not %s", got, name);
	}
	const char *more = take();

	check(more[0] == '\0', "%s starts, too", more);
}

static void ends(const char *name, enum ring_op_type type)
{
	check_int(act(q, type, name), 0);
}

static void begin(uint64_t limit, uint64_t rate)
{
	world_begin(RING_LEVEL, 0, 64);
	q = make_queue("q");
	check_int(set_policy(q, RING_POLICY_GROUP_LIMIT, limit), 0);
	check_int(set_policy(q, RING_POLICY_GROUP_RATE, rate), 0);
}

static void test_turns(void)
{
	begin(0, 0);
	add("a1 a2 a3 a4 -1 -2 -3 b1 b2 c1");
	check_int(submit_with(q, "a9", 0, in("a", 1)), 0);
	starts("a9 -1 b1 c1 a1 -2 b2 a2 -3 a3 a4");
	world_end("groups take turns within a priority, and ungrouped keys "
		  "count as one group");
}

static void test_limit(void)
{
	begin(3, 0);
	add("a1 a2 a3 a4 a5 -1 -2 -3 -4");
	starts("a1 -1 a2 -2 a3 -3 -4");
	check_int(act(q, RING_TAKE, "a4"), -ENOENT);
	check_int(set_policy(q, RING_POLICY_GROUP_LIMIT, 1), 0);
	ends("a1", RING_KEEP);
	ends("a2", RING_KEEP);
	starts("");
	ends("a3", RING_KEEP);
	check_int(act(q, RING_TAKE, "a5"), -ENOENT);
	starts("a4");
	check_int(set_policy(q, RING_POLICY_GROUP_LIMIT, 0), 0);
	starts("a5");
	world_end("the limit holds for each group, also when it is lowered");
}

static void test_order(void)
{
	begin(1, 0);
	add("a1 a2 a3 a4 a5");
	check_int(submit_with(q, "low", 0, in("a", -1)), 0);
	starts("a1");
	ends("a1", RING_GIVE);
	check_int(act(q, RING_TAKE, "a2"), -ENOENT);
	starts("low");
	ends("low", RING_KEEP);
	starts("");
	pass(2 * SECOND_MS);
	starts("a1");
	ends("a1", RING_PARK);
	ends("a2", RING_CANCEL);
	starts("a3");
	restart();
	starts("");
	pass(MINUTE_MS);
	ends("a1", RING_RETRY);
	starts("a3");
	ends("a3", RING_GIVE);
	ends("a3", RING_CANCEL);
	starts("a4");
	ends("a4", RING_KEEP);
	starts("a5");
	world_end(
		"a key that fails keeps its place, and holds up its priority");
}

static void test_dependencies(void)
{
	struct ring_args args = after("b1");

	begin(1, 0);
	add("b1");
	args.group = in("a", 0).group;
	check_int(submit_with(q, "a1", 0, args), 0);
	add("a2 a3");
	starts("b1 a2");
	ends("b1", RING_KEEP);
	ends("a2", RING_KEEP);
	starts("a3");
	ends("a3", RING_KEEP);
	starts("a1");
	world_end("a key that is blocked has no place in its group yet");
}

static void test_rate(void)
{
	begin(0, ring_pair(1, MINUTE_MS));
	uint64_t empty = memory_of(w.k).used;

	add("a1 b1");
	starts("a1 b1");
	ends("a1", RING_KEEP);
	ends("b1", RING_KEEP);
	check(memory_of(w.k).used > empty, "groups without keys are counted");
	add("a2 -1 -2");
	pass(MINUTE_MS - SECOND_MS);
	starts("-1 -2");
	pass(SECOND_MS);
	starts("a2");
	add("a3");
	check_int(set_policy(q, RING_POLICY_GROUP_RATE, ring_pair(1, 500)), 0);
	starts("");
	pass(500);
	starts("a3");
	ends("a2", RING_KEEP);
	ends("a3", RING_KEEP);
	ends("-1", RING_KEEP);
	ends("-2", RING_KEEP);
	pass(500);
	check_int(memory_of(w.k).used, empty);

	add("c1");
	starts("c1");
	ends("c1", RING_KEEP);
	check_int(act(q, RING_REMOVE_QUEUE, ""), 0);
	check_int(memory_of(w.k).used, empty);
	world_end("a group's rate limit outlasts its keys, and then the group "
		  "is freed");
}

static void test_again(void)
{
	struct ring_args args = in("b", 0);

	begin(1, 0);
	check_int(set_policy(q, RING_POLICY_AGAIN, 1), 0);
	add("a1 a2 a3");
	starts("a1");
	check_int(submit_with(q, "a1", 0, args), -EBUSY);
	add("a1");
	check_int(submit_with(q, "a2", 0, args), 0);
	starts("a2");
	ends("a1", RING_KEEP);
	starts("a3");
	ends("a3", RING_KEEP);
	starts("a1");
	world_end("a key that runs again joins the end of its group");
}

static void test_refusals(void)
{
	struct ring_args args = {.group = {filler, RING_NAME_MAX + 1}};

	begin(1, 0);
	check_int(submit_with(q, "k", 0, args), -EINVAL);
	check_int(submit_with(q, "k", 0, in("a\nb", 0)), -EINVAL);
	args.group.len--;
	check_int(submit_with(RING_TOP, "k", 0, args), -EINVAL);
	check_int(ask(q, (struct ring_op){.type = RING_CLAIM,
					  .name = "k",
					  .args = args}),
		  -EINVAL);
	check_int(submit_with(q, "k", 0, args), 0);
	check_int(set_policy(q, RING_POLICY_SPREAD, RING_SPREAD_EVEN), -EINVAL);
	q = make_queue("shards");
	check_int(set_policy(q, RING_POLICY_SPREAD, RING_SPREAD_EVEN), 0);
	check_int(set_policy(q, RING_POLICY_GROUP_LIMIT, 1), -EINVAL);
	world_end("bad groups are refused, and so are limits for shards");

	world_begin(RING_QUEUES_LEVEL, 0, 64);
	q = make_queue("q");
	check_int(submit_with(q, "k", 0, in("a", 0)), -EPROTONOSUPPORT);
	check_int(set_policy(q, RING_POLICY_GROUP_LIMIT, 1), -EINVAL);
	world_end("groups need feature level 4");
}

static void run(uint64_t seed)
{
	(void)seed;
	test_turns();
	test_limit();
	test_order();
	test_dependencies();
	test_rate();
	test_again();
	test_refusals();
}

int main(void)
{
	return scratch_run(run, 0);
}
