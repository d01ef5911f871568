/* SPDX-License-Identifier: MIT */
/* Applies rule.h to the results of earlier runs: removes or retries those that
 * are out of date, and tells the user what was reused.
 *
 * A key is retried or removed only if its fencing token is unchanged. So an
 * item runs only once even if several machines reach the same conclusion.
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
	char name[256]; /* the file's path; may be truncated */
	size_t n_items; /* items with this verdict; 0 for a shared file */
};

/* Set the members up to was_stopped, and zero the rest. Pointers are borrowed. */
struct review {
	struct tracker *tracker;
	const struct paths *paths; /* NULL: files are not compared */
	/* Set only is_fresh, retries_failed, began_us and had_old_workers in this
	 * view. */
	struct reuse_view view;
	/* With `map -S`, saves the view in the invoking process or, after a
	 * takeover, restores it from there; see run/batch.h. Otherwise NULL. */
	void (*share_view)(struct reuse_view *view);
	/* This process takes over collecting the results of a `map -S` from one
	 * that was lost. */
	bool is_resumed;
	/* The previous `map -S` was stopped, as by ^C, and only its hosts work on
	 * the queue. */
	bool was_stopped;

	/* Update the next two members before each review_tasks(). */
	bool is_input_over;
	uint64_t input_ms; /* when input was last read */

	bool is_waiting; /* call review_read_initial_state() again */
	/* Stragglers are items that were still running after the previous
	 * `map -S` was stopped. Their results arrive during this run, but
	 * belong to the earlier one. This is a JSON object used as a set of
	 * items, or NULL. */
	json_t *stragglers;
	/* The state of each shared file when this run began, or NULL. */
	struct inspection *shared;
	struct finding shared_finding; /* the worst verdict on a shared file */
	/* Findings about the files of reused items, indexed by verdict. */
	struct finding item_findings[REUSE_OUTDATED];
	uint64_t oldest_us; /* when the oldest reused result was made */
	size_t n_outdated;  /* items that run again because of their files */

	/* Mask of the shared files that changed during earlier runs; see
	 * paths_shared_bit(). */
	uint64_t was_written;
	/* The command-line words and input columns that are known to name
	 * output files, as a mask of path.origin bits. */
	uint64_t created;
	/* The paths of all items. Filled only once a FILE_COMMON_OUTPUT has
	 * changed. */
	struct owners owners;
	size_t n_owners; /* number of tasks added to `owners` */
};

/* Read the queue's initial state into r->view. The tracker must already have
 * the queue's counts. If this sets r->is_waiting, call it again later. */
int review_read_initial_state(struct review *r);

/* Store the fingerprint of the shared files in the queue. If they have changed,
 * or with --fresh, first remove the earlier results, even those of items
 * outside the current input. A batch that is running keeps its results. */
int review_batch(struct review *r);

/* Check those of n ended tasks whose results are from an earlier run. A task
 * with an outdated result is retried, and moves to TASK_UNKNOWN. A task whose
 * verdict depends on input that is not read yet moves to TASK_DEFERRED. */
int review_tasks(struct review *r, struct task *const *tasks, size_t n);

/* Tell the user that n results were reused, and why they may be out of date. */
void review_report_reused(struct review *r, size_t n);

/* Call this when the batch has ended. It reports how many items ran again,
 * warns if a shared file has changed meanwhile, and records which outputs
 * exist. */
void review_end_batch(struct review *r);

void review_finish(struct review *r);

#endif
