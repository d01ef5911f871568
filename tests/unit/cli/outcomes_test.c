/* SPDX-License-Identifier: MIT */
/* The tracker's core, with the records that the simulator does not make: those
 * of a name with two lives, and of another log. */
#include "fs/cli/wait/outcomes.h"

#include "gossip/base/util.h"
#include "tests/unit/check.h"

static struct tasks tasks;
static struct queue_counts counts;
static struct outcomes o;

static void begin(bool is_for_all)
{
	tasks_finish(&tasks);
	tasks_init(&tasks, "test");
	o = (struct outcomes){
		.tasks = &tasks, .counts = &counts, .is_for_all = is_for_all};
	if (!is_for_all)
		tasks_add(&tasks, "k", TASK_UNKNOWN);
}

/* Let the core ask, and hear a record, which is written without lengths. */
static void hear(const char *line)
{
	char *copy = xstrdup(line), *rest = copy;
	struct text text = {0};
	struct record r;

	outcomes_build_queries(&o, &text);
	text.len = 0;
	text_puts(&text, strsep(&rest, " "));
	while (rest != NULL) {
		const char *name = strsep(&rest, "=");

		record_add_string(&text, name, strsep(&rest, " "));
	}
	text_puts(&text, "\n");
	check_int(record_take(&(struct span){text.base, text.len}, &r), 1);
	outcomes_on_record(&o, &r);
	text_finish(&text);
	free(copy);
}

#define SEEN "answer key=k state=pending life=7 series=1 discards=3"

static void test_keys(void)
{
	static const struct {
		const char *records[3]; /* reports are missed after the first */
		enum outcome outcome;
	} cases[] = {
		{{"answer key=k state=none series=1 discards=3"},
		 OUTCOME_MISSING},
		{{SEEN, "answer key=k state=none series=1 discards=3"},
		 OUTCOME_SUCCEEDED},
		{{SEEN, "answer key=k state=none series=1 discards=4"},
		 OUTCOME_UNKNOWN},
		{{SEEN, "answer key=k state=none series=2 discards=3"},
		 OUTCOME_UNKNOWN},
		{{SEEN, "answer key=k state=done life=7 series=1 discards=4"},
		 OUTCOME_SUCCEEDED},
		{{SEEN, "answer key=k state=done life=8 series=1 discards=4"},
		 OUTCOME_UNKNOWN},
		{{SEEN, "answer key=k state=parked life=8 series=1 discards=3"},
		 OUTCOME_SUCCEEDED},
		{{SEEN, "changed key=k state=finished life=7",
		  "answer key=k state=none series=1 discards=4"},
		 OUTCOME_SUCCEEDED},
		{{SEEN, "changed key=k state=discarded life=7",
		  "changed key=k state=done life=8"},
		 OUTCOME_FAILED},
		{{SEEN, SEEN, "changed key=k state=finished life=6"},
		 OUTCOME_PENDING},
	};

	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		begin(false);
		hear(cases[i].records[0]);
		hear("missed");
		for (size_t j = 1; j < 3 && cases[i].records[j] != NULL; j++)
			hear(cases[i].records[j]);
		check(tasks_at(&tasks, 0)->outcome == cases[i].outcome,
		      "case %zu", i);
		check(outcomes_all_succeeded(&o) ==
			      (cases[i].outcome == OUTCOME_SUCCEEDED),
		      "case %zu", i);
	}
	ok("a key counts as succeeded only with proof for the same "
	   "incarnation");
}

static size_t n_left_after_retry(bool is_by_submission, const char *end,
				 bool has_gap)
{
	begin(false);
	o.is_by_submission = is_by_submission;
	hear(SEEN);
	if (has_gap)
		hear("missed");
	hear(end);
	hear("changed key=k state=pending life=7");
	hear(SEEN);
	return outcomes_left(&o);
}

static void test_retry(void)
{
	const char *done = "changed key=k state=done life=7";
	const char *parked = "changed key=k state=parked life=7";

	check_int(n_left_after_retry(true, done, false), 0);
	check_int(n_left_after_retry(true, done, true), 0);
	check_int(n_left_after_retry(true, parked, false), 1);
	check_int(n_left_after_retry(false, done, false), 1);
	ok("a retry undoes a failure, but not the success of an awaited "
	   "submission");
}

static bool is_queue_done(const char *first, bool has_gap, const char *last)
{
	begin(true);
	hear(first);
	if (has_gap)
		outcomes_on_close(&o);
	hear(last);
	check_int(outcomes_queue_stage(&o), QUEUE_EMPTY);
	char *doubt = outcomes_discard_warning(&o);

	check(outcomes_all_succeeded(&o) == (doubt == NULL), "it says why");
	free(doubt);
	return outcomes_all_succeeded(&o);
}

static void test_queue(void)
{
	const char *counted = "counts left=1 series=1 discards=3";

	check(is_queue_done(counted, true, "counts series=1 discards=3"),
	      "the same count");
	check(!is_queue_done(counted, false, "counts series=1 discards=4"),
	      "a discard");
	check(!is_queue_done(counted, true, "counts series=2 discards=3"),
	      "another log");
	ok("a queue has succeeded only if no discard can have been missed");
}

int main(void)
{
	tasks_init(&tasks, "test");
	test_keys();
	test_retry();
	test_queue();
	tasks_finish(&tasks);
	return 0;
}
