/* SPDX-License-Identifier: MIT */
/* wait: wait until keys, or a whole queue, can make no more progress. */
#include "fs/cli/wait/tracker.h"

#include <inttypes.h>

#include "fs/cli/scope.h"
#include "fs/cli/wait/recall.h"
#include "gossip/base/util.h"

/* A first report within this time counts as the state at the start of the command. */
#define PROMPT_MS 1000

static uint64_t timeout_ms;
static uint64_t start_ms, start_us; /* by boot_ms() and wall_us() */

static const struct cli_option options[] = {
	{"timeout", .value = "TIME", .duration_ms = &timeout_ms, .least = 1,
	 .most = 30 * DAY_MS,
	 .help = "give up after TIME, up to 30d; the keys are not cancelled"},
	{0}};

static void note_start(const struct cli *c)
{
	(void)c;
	start_ms = boot_ms();
	start_us = wall_us();
}

/* Wait for the daemon's first report, from which on discarded keys are counted. If it is
 * late, the record of ended keys covers the time before it. Otherwise that is not read,
 * because its times are from another clock. Returns as wait_for_queue(). */
static bool await_first_counts(struct tracker *t, uint64_t end_ms)
{
	while (t->status == 0 && boot_ms() < end_ms) {
		tracker_wait(t, NULL, 0, end_ms);
		if (!tracker_may_use_mount(t) || !t->counts.are_known)
			continue;
		if (!t->has_had_error && boot_ms() - start_ms < PROMPT_MS)
			return true;
		int rc = recall_discards(t, start_us, end_ms);

		if (rc == 0)
			return true;
		if (boot_ms() < end_ms)
			tracker_handle_error(t, rc);
	}
	return false;
}

/* Return whether no key of the queue can make more progress. If so, the failed keys have
 * got tasks. */
static bool has_queue_ended(struct tracker *t)
{
	enum queue_stage stage = outcomes_queue_stage(&t->outcomes);

	if (!tracker_may_use_mount(t) || stage == QUEUE_BUSY)
		return false;
	int rc = stage == QUEUE_ONLY_FAILED ? tracker_add_unfinished(t) : 0;

	if (rc < 0)
		tracker_handle_error(t, rc);
	/* If the failed keys were removed before they could be listed, keep
	 * waiting: the watch will report how they ended. */
	return rc == 0 && (stage == QUEUE_EMPTY || t->tasks.n > 0);
}

/* Wait until no key of the queue can make more progress, and add tasks for the failed
 * keys. Returns false at end_ms, or after a fatal error. */
static bool wait_for_queue(struct tracker *t, uint64_t end_ms)
{
	t->outcomes.is_for_all = true;
	if (!await_first_counts(t, end_ms))
		return false;
	while (!has_queue_ended(t)) {
		if (t->status != 0 || boot_ms() >= end_ms)
			return false;
		tracker_wait(t, NULL, 0, end_ms);
	}
	return true;
}

static void report_timeout(const struct tracker *t)
{
	double seconds = (double)timeout_ms / SECOND_MS;
	uint64_t n =
		t->outcomes.is_for_all ? t->counts.n_left : tracker_left(t);

	/* Without a reply from the daemon, there is no count to report. */
	if (n == 0 || !t->counts.are_known)
		cli_say(t->c->verb, "timed out after %.10g s", seconds);
	else
		cli_say(t->c->verb,
			"timed out after %.10g s; %" PRIu64 " %s unfinished",
			seconds, n, n == 1 ? "key is" : "keys are");
}

static int run(struct cli *c)
{
	uint64_t end_ms = timeout_ms > 0 ? boot_ms() + timeout_ms : UINT64_MAX;
	static struct tracker t;

	tracker_init(&t, c);
	t.outcomes.is_by_submission = c->n_given > 0;
	tracker_add(&t, c->args, c->n);
	bool is_late = !(c->n_given == 0 ? wait_for_queue(&t, end_ms)
					 : recall_missing_keys(&t, end_ms)) ||
		       !tracker_await(&t, end_ms);
	int status = t.status != 0 ? t.status : tracker_report_failures(&t);

	if (t.status == 0 && is_late) {
		report_timeout(&t);
		status = CLI_LATE;
	}
	if (status == 1 && c->n == 1 && t.tasks.n == 1 &&
	    tasks_at(&t.tasks, 0)->outcome == OUTCOME_MISSING)
		scope_mention_existing_key(c, c->args[0]);
	tracker_finish(&t);
	return status;
}

const struct cli_verb verb_wait = {
	.name = "wait",
	.summary = "wait until keys, or a whole queue, are done",
	.usage = "[OPTION]... [K]...",
	.about = "Wait until each K, or without K every key of the queue, has "
		 "succeeded or can make no more progress: it is parked, or "
		 "waits for a parked key. Each key that has not succeeded gets "
		 "a line on stderr, with the cause. For a K that is "
		 "gone, the result is that of the last key of this name, from "
		 "the record of ended keys.\n"
		 "A terminal shows the progress. The command survives a "
		 "restart or an upgrade of the daemon.",
	.options = options,
	.status = "0 all have succeeded; 1 some have not, do not exist, or "
		  "were removed with an unknown outcome; 124 timed out",
	.examples = {"ringfs wait -Q ocr && echo all done",
		     "ringfs wait -Q final --timeout 2h publish",
		     "find scans -name '*.tif' | ringfs wait -Q ocr -"},
	.ring = CLI_ANY_RING,
	.queue = CLI_QUEUE_AWAITS,
	.arguments = CLI_KEYS_OR_STDIN,
	.most = CLI_MANY,
	.may_lack = true,
	.timeout_ms = &timeout_ms,
	.check_early = note_start,
	.run = run,
};
