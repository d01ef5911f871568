/* SPDX-License-Identifier: MIT */
/* The output of `map`. It is fetched as soon as a task has ended, because its
 * node may die, and waits in a spool until it is printed: whole, and once. */
#ifndef FS_CLI_BATCH_RESULTS_H
#define FS_CLI_BATCH_RESULTS_H

#include "fs/cli/wait/tracker.h"

struct results {
	struct tracker *tracker;
	bool keeps_order, has_tags;
	size_t n_old; /* tasks that had succeeded before the verb began */
	/* This node had no room for a result. The caller clears it. */
	bool lacks_room;

	/* Private to results.c. */
	struct spool spool;
	size_t n_held;	     /* collected, and not printed yet */
	size_t n_passed;     /* with keeps_order: tasks that were printed */
	int fd;		     /* for fetch.h; -1: none */
	unsigned connection; /* of the tracker, when fd was opened */
	bool is_terminal[2]; /* stdout, stderr */
};

void results_init(struct results *r, struct tracker *t);
void results_finish(struct results *r);

/* Move some tasks on from TASK_ENDED, and print what may be printed. If their
 * output or their key is gone, they become TASK_LOST or TASK_NEW. */
void results_collect(struct results *r);

/* Print all that is collected, although earlier tasks are not. */
void results_flush(struct results *r);

#endif
