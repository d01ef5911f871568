/* SPDX-License-Identifier: MIT */
/* Compares the results of earlier runs with the files that they depend on.
 * Results that are out of date (stale.h) are removed or retried.
 *
 * Each change is conditional on the token of the examined key, so the item runs
 * only once even if several machines reach the same conclusion.
 *
 * Functions that return int return 0 or a negative errno from the mount. They
 * may be called again after an error. */
#ifndef FS_CLI_BATCH_REVIEW_H
#define FS_CLI_BATCH_REVIEW_H

#include "fs/cli/batch/batch.h"
#include "fs/cli/batch/moved.h"
#include "fs/cli/batch/stale.h"
#include "fs/cli/wait/tracker.h"

struct review {
	const struct batch *batch;
	struct tracker *tracker;
	struct stale_view view;
	struct moved moved;
	bool has_looked;
	uint64_t touched_us; /* the last change of any kind to a program */
	bool has_doubts;     /* a reused result predates touched_us */
};

void review_init(struct review *r, const struct batch *b, struct tracker *t);

/* Record the initial state of the queue, once. The tracker's counts must be
 * known. */
int review_look(struct review *r);

/* Look at the directories of item, before a command can write to them. */
void review_expect(struct review *r, const char *item);

/* Remove all results if the whole batch is out of date. This includes items
 * outside the current input, whose results would look up to date after this
 * run. */
int review_batch(struct review *r);

/* Of n ended tasks, move those whose old results are out of date to TASK_UNKNOWN,
 * and let them run again. */
int review_tasks(struct review *r, struct task *const *tasks, size_t n);

/* Return whether the program was modified after `map` started. The next run
 * cannot distinguish such an edit from a write by the commands. */
bool review_is_edited(const struct review *r);

/* Wait until newly written files get a later timestamp than all results. File
 * timestamps lag by up to one kernel tick. */
void review_finish(struct review *r);

#endif
