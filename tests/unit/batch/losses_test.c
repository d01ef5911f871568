/* SPDX-License-Identifier: MIT */
/* When `map` gives up on the output of a finished item. */
#include "fs/cli/batch/run/losses.h"

#include "tests/unit/check.h"

#define NEVER_S 600

static struct absence_facts facts;

static struct absence_facts look_up(void *data, const char *node)
{
	(void)data;
	(void)node;
	return facts;
}

/* Fetch once a second, for up to max_s. Returns how long the task was deferred. */
static unsigned wait_s(struct losses *l, enum output_state state,
		       unsigned max_s)
{
	struct fetch f[OUTPUT_N_STREAMS] = {
		{.cursor.state = state, .node = "n"}};
	struct task task = {.has_run = true};
	unsigned s = 0;

	for (; s < max_s && losses_next_stage(l, &task, f) == TASK_DEFERRED;
	     s++)
		facts.now_ms += 1000;
	return s;
}

static void test_evidence(void)
{
	static const struct {
		enum output_state state;
		bool has_quorum, is_evicted;
		unsigned tolerance_ms, wait_s;
	} cases[] = {{OUTPUT_NOT_STORED, true, false, 40000, 0},
		     {OUTPUT_NODE_DOWN, true, true, 40000, 40},
		     {OUTPUT_NODE_DOWN, true, true, 1500, 10},
		     {OUTPUT_NODE_DOWN, false, true, 1500, NEVER_S},
		     {OUTPUT_UNREADABLE, true, false, 40000, 100}};

	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		struct losses l = {.look_up = look_up};

		facts = (struct absence_facts){
			.has_quorum = cases[i].has_quorum,
			.is_evicted = cases[i].is_evicted,
			.tolerance_ms = cases[i].tolerance_ms};
		check(wait_s(&l, cases[i].state, NEVER_S) == cases[i].wait_s,
		      "case %zu", i);
		losses_finish(&l);
	}
	ok("output is declared lost only when there is evidence of the loss");
}

static void test_separate_outages(void)
{
	struct losses l = {.look_up = look_up};

	facts = (struct absence_facts){.has_quorum = true, .is_evicted = true};
	wait_s(&l, OUTPUT_NODE_DOWN, 9);
	facts.since_ms++;
	check(wait_s(&l, OUTPUT_NODE_DOWN, 9) == 9, "the node was back");
	facts.now_ms += 60000;
	check(wait_s(&l, OUTPUT_NODE_DOWN, 9) == 9, "fetches had succeeded");
	facts.has_quorum = false;
	wait_s(&l, OUTPUT_NODE_DOWN, 1);
	facts.has_quorum = true;
	check(wait_s(&l, OUTPUT_NODE_DOWN, NEVER_S) == 10, "we had no quorum");
	check(wait_s(&l, OUTPUT_NODE_DOWN, NEVER_S) == 0, "the next item");
	losses_finish(&l);
	ok("each outage restarts the wait for output, and all items of a node "
	   "share that wait");
}

int main(void)
{
	test_evidence();
	test_separate_outages();
	return 0;
}
