/* SPDX-License-Identifier: MIT */
/* Collects the output of `map`. Output is fetched as soon as a task ends,
 * because its node may die, unless the printer is behind (flow.h). With -S, it
 * goes straight to the caller, without a copy on this host's disk. */
#ifndef FS_CLI_BATCH_RUN_RESULTS_H
#define FS_CLI_BATCH_RUN_RESULTS_H

#include "fs/cli/batch/run/losses.h"
#include "fs/cli/batch/run/printer.h"
#include "fs/cli/nodes.h"

struct results {
	struct printer printer;
	struct flow flow;
	size_t n_failed;	 /* collected tasks that have failed */
	size_t n_old;		 /* tasks that had ended before `map` started */
	uint64_t oldest_s;	 /* the age of the oldest of their results */
	size_t n_without_stderr; /* tasks with incomplete stderr */
	/* This node had no disk space for a result. batch.c clears the flag. */
	bool lacks_room;
	/* Called when a finished task has to run again. Set this and `data`
	 * after results_init(). */
	void (*on_lost)(void *data, const struct task *task, const char *why);
	void *data;

	/* Private to results.c. */
	struct losses losses;
	/* Cached status/json, read at most once for each group of tasks. */
	json_t *status;
	const struct batch *batch;
	struct tracker *tracker;
	int fd;		     /* descriptor from fetch_open(), or -1 */
	unsigned connection; /* tracker->n_connections when fd was opened */
};

void results_init(struct results *r, const struct batch *b, struct tracker *t);
void results_finish(struct results *r);

/* Collect the results of some TASK_ENDED tasks, and pass them to the printer. A
 * task whose output is missing moves to the stage that losses.h chooses. */
void results_collect(struct results *r);

/* Write some of the collected results, without blocking. */
void results_print(struct results *r);

/* Send the remaining receipts, when the batch has ended. */
void results_release(struct results *r);

#endif
