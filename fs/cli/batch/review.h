/* SPDX-License-Identifier: MIT */
/* Looks at the results that a queue has from earlier runs, and at the files that
 * they were made from. What stale.h finds out of date is forgotten or retried.
 *
 * Each such change names the token of the key that was looked at. So if several
 * machines come to the same verdict, the item runs once.
 *
 * Functions that return int give 0 or a negative errno of the mount, and may
 * then be called again. */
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
	bool has_doubts;     /* a result that is used is older than that */
};

void review_init(struct review *r, const struct batch *b, struct tracker *t);

/* Note the state of the queue, unless that is done. The tracker's counts must be
 * known. */
int review_look(struct review *r);

/* Look at the directories of item, before a command can write to them. */
void review_expect(struct review *r, const char *item);

/* Forget all results if the whole batch is out of date, also those of items that
 * are not in this input: after the next run nothing would show their age. */
int review_batch(struct review *r);

/* Of n ended tasks, move those whose old results are out of date to TASK_UNKNOWN,
 * and let them run again. */
int review_tasks(struct review *r, struct task *const *tasks, size_t n);

/* Return whether the program has been changed since `map` began. The next run
 * cannot tell that from what the commands have written. */
bool review_is_edited(const struct review *r);

/* Wait until a file that is written from now on is newer than all results. The
 * clock of files lags by up to a tick of the kernel. */
void review_finish(struct review *r);

#endif
