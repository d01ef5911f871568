/* SPDX-License-Identifier: MIT */
/* The output of `map`. It is fetched as soon as a task has ended, because its
 * node may die, or drop it for newer output. */
#ifndef FS_CLI_BATCH_RESULTS_H
#define FS_CLI_BATCH_RESULTS_H

#include "fs/cli/batch/printer.h"
#include "fs/cli/batch/review.h"

struct results {
	struct review review;
	struct printer printer;
	size_t n_failed; /* of the tasks that are collected */
	/* Those that had ended before the verb began, and their failures. */
	size_t n_old, n_old_failed;
	size_t n_without_stderr; /* that stream was not whole */
	/* This node had no room for a result. The caller clears it. */
	bool lacks_room;

	/* Private to results.c. */
	const struct batch *batch;
	struct tracker *tracker;
	int fd;		     /* for fetch.h; -1: none */
	unsigned connection; /* of the tracker, when fd was opened */
};

void results_init(struct results *r, const struct batch *b, struct tracker *t);
void results_finish(struct results *r);

/* Move some tasks on from TASK_ENDED, and give their results to the printer. If their
 * output or their key is gone, they become TASK_LOST or TASK_NEW. */
void results_collect(struct results *r);

#endif
