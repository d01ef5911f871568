/* SPDX-License-Identifier: MIT */
/* Determines the outcome of each task from the records of a watch (ringfs-ctl.5). It
 * does no I/O and reads no clock: tracker.c connects it to a daemon, and the simulator
 * to a node.
 *
 * A task tracks one incarnation of a key: the first one seen under its name.
 *
 *             query            pending
 *   UNKNOWN --------> ASKED -------------> PENDING <--------.
 *      ^                |                   |   |           | retried
 *      `----------------|------- gap -------'   |           |
 *                       `--------> ENDED <------'           |
 *                                    `----------------------'
 *
 *   the watch reports                               the outcome is
 *   done, finished                                  SUCCEEDED
 *   pending, but the task's submission succeeded    SUCCEEDED, if is_by_submission
 *   pending, but the task's submission failed       FAILED, if is_by_submission
 *   parked, stuck, discarded, skipped               FAILED
 *   no key, and the key was never seen              MISSING; `wait` then uses recall.h
 *   no key or a new incarnation, in the same span   SUCCEEDED
 *   no key or a new incarnation, in a later span    UNKNOWN
 *
 * A "gap" is a period whose reports are lost, because the daemon exited or sent
 * `missed`. A key removed during a gap leaves no trace, but the state machine counts
 * each queue's discarded keys. A "span" is a period in which this count is known and
 * constant. So a key that disappears within one span was finished, not discarded. */
#ifndef FS_CLI_WAIT_OUTCOMES_H
#define FS_CLI_WAIT_OUTCOMES_H

#include "fs/cli/wait/tasks.h"
#include "fs/ctl/record.h"
#include "ring/ring.h"

#define OUTCOMES_ASKED_MAX 1024 /* unanswered queries */

/* The state of the whole queue, from the daemon's latest `counts` record. */
struct queue_counts {
	bool are_known;
	bool lacks_workers, is_paused;
	bool has_open_batch, has_delayed;
	uint64_t n_left, n_failed, n_done, n_retrying;
};

/* The state machine's count of the discarded keys of a queue. */
struct discards {
	/* Changes if the cluster is restored or the queue is recreated. Counts from
	 * different series cannot be compared. */
	uint64_t series;
	uint64_t n;
};

struct outcomes {
	struct tasks *tasks;	     /* borrowed */
	struct queue_counts *counts; /* borrowed */
	bool is_for_all; /* the subcommand waits for the whole queue */
	/* Wait only for the submission that was the key's latest when the
	 * daemon first reported it. Otherwise the wait for a key that keeps
	 * being resubmitted might never end. Its success is final, even if the
	 * key is retried. */
	bool is_by_submission;
	bool is_removed; /* the queue was removed */
	/* How many notifications said that a key has ended. Replies to queries
	 * do not count. The progress line computes its rate from this. */
	uint64_t n_ends;
	/* Called for an attempt that ended through no fault of its command. May
	 * be NULL. */
	void (*on_interrupted)(void *data, const struct task *task,
			       const char *node, enum ring_cause cause,
			       uint64_t ended_us /* 0: unknown */);
	void *data;
	/* Set by recall.h, for the time before the daemon's first report. */
	bool has_early_discards, has_early_gap;

	/* Private to outcomes.c. */
	struct discards last;
	/* A generation number that increases whenever `last` changes, so
	 * whenever keys may have been discarded. It is 0 until the daemon's
	 * first report. */
	uint32_t span;
	/* Keys may have been discarded that n_discarded does not include. */
	bool has_uncounted_discards;
	/* The increase of the daemon's discard count since its first report. */
	uint64_t n_discarded;
	/* How many discarded keys the watch has reported by name. */
	uint64_t n_named;
};

/* Append `ask` records for tasks in TASK_UNKNOWN to out, and move those tasks to
 * TASK_ASKED. */
void outcomes_build_queries(struct outcomes *o, struct text *out);

/* Process a record from the watch. */
void outcomes_on_record(struct outcomes *o, const struct record *r);

/* Call this when the watch is closed. All asked and pending tasks will be queried again
 * through the next watch. */
void outcomes_on_close(struct outcomes *o);

/* Move all pending tasks to TASK_UNKNOWN, so that they are queried again. */
void outcomes_requery_pending(struct outcomes *o);

/* Move all deferred tasks to TASK_UNKNOWN, so that they are queried again. */
void outcomes_requery_deferred(struct outcomes *o);

/* Return the number of tasks that have not ended. */
size_t outcomes_left(const struct outcomes *o);

/* The progress of a wait for the whole queue. */
enum queue_stage {
	QUEUE_BUSY,
	/* Only failed keys are left. The caller must list them and add their tasks. */
	QUEUE_ONLY_FAILED,
	/* No keys are left. The wait ends once the existing tasks have ended. */
	QUEUE_EMPTY,
};
enum queue_stage outcomes_queue_stage(const struct outcomes *o);

/* In a wait for the whole queue, return a message if discarded keys may be missing from
 * the failed tasks. Otherwise return NULL. free() releases the message. */
char *outcomes_discard_warning(const struct outcomes *o);

/* Return whether every key that the subcommand waits for is known to have succeeded. */
bool outcomes_all_succeeded(const struct outcomes *o);

/* Return whether the key of task is known to be parked, which confirms a cancellation. */
static inline bool outcomes_is_parked(const struct task *task)
{
	return task->outcome == OUTCOME_FAILED && task->is_parked;
}

#endif
