/* SPDX-License-Identifier: MIT */
/* Applies rule.h to the results of earlier runs: removes or retries those that
 * are out of date, and tells the user what was reused.
 *
 * Each change is conditional on the token of the examined key, so the item runs
 * only once even if several machines reach the same conclusion.
 *
 * Functions that return int return 0 or a negative errno from the mount. They
 * may be called again after an error. */
#ifndef FS_BATCH_REUSE_REVIEW_H
#define FS_BATCH_REUSE_REVIEW_H

#include <jansson.h>

#include "fs/batch/reuse/inspect.h"
#include "fs/batch/reuse/owners.h"
#include "fs/batch/reuse/rule.h"
#include "fs/cli/wait/tracker.h"

/* The most serious verdict about some files, and the file that has caused it. */
struct finding {
	enum reuse verdict;
	char name[256]; /* may be truncated */
	size_t n_items; /* that have this verdict; 0 for a shared file */
};

/* Set the first group, which is borrowed, and leave the rest zero. */
struct review {
	struct tracker *tracker;
	const struct paths *paths; /* NULL: files are not compared */
	struct reuse_view view;	   /* the options and began_us */
	void (*share_view)(struct reuse_view *view); /* or NULL; see batch.h */
	bool is_resumed;  /* this process replaces a lost reader of `map -S` */
	bool was_stopped; /* the last run of `map -S`, as by ^C */

	/* Update these before review_tasks(). */
	bool is_input_over;
	uint64_t input_ms; /* when input was last read */

	bool is_waiting; /* see review_look() */
	/* The items whose commands have outlived the last stop, as keys; or NULL.
	 * Their results are yet to come, but belong to the earlier run. */
	json_t *stragglers;
	struct inspection
		*shared; /* of each shared path, at the start; or NULL */
	struct finding shared_doubt;		/* about reused results */
	struct finding own_doubts[REUSE_NEVER]; /* likewise, by verdict */
	uint64_t oldest_us;			/* of the reused results */
	size_t n_outdated;			/* items that run again */

	uint64_t
		was_written; /* shared files, by earlier runs; see paths_bit() */
	uint64_t created;    /* see rule_created() */
	/* This table is filled only when a common output has changed. */
	struct owners owners;
	size_t n_owners; /* tasks that were added to it */
};

/* Record the initial state of the queue. The tracker's counts must be known. If
 * this sets is_waiting, call it again later. */
int review_look(struct review *r);

/* Record the shared files. If they have changed, first remove all results, also
 * those of items outside the current input. */
int review_batch(struct review *r);

/* Of n ended tasks, move those whose old results are out of date to TASK_UNKNOWN,
 * and let them run again. Those that depend on further input become TASK_DEFERRED. */
int review_tasks(struct review *r, struct task *const *tasks, size_t n);

/* Say that n results were reused, and why they may be out of date. */
void review_tell_reused(struct review *r, size_t n);

/* Call this when the batch has ended. It says how many items ran again, warns
 * if a shared file has changed meanwhile, and records which outputs exist. */
void review_conclude(struct review *r);

void review_finish(struct review *r);

#endif
