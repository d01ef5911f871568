/* SPDX-License-Identifier: MIT */
/* Decides what has become of tasks, from the records of a watch (ringfs-ctl.5).
 * It does no I/O and reads no clock: tracker.c connects it to a daemon, and the
 * simulator to a node.
 *
 * A task tracks one incarnation ("life") of a key: the first one seen under its
 * name.
 *
 *              ask             pending
 *   UNKNOWN --------> ASKED -------------> PENDING <--------.
 *      ^                |                   |   |           | retried
 *      `----------------|------- gap -------'   |           |
 *                       `--------> ENDED <------'           |
 *                                    `----------------------'
 *
 *   the watch says                            the outcome is
 *   done, finished                            SUCCEEDED
 *   pending, and its submission is served     SUCCEEDED, if is_by_submission
 *   pending, and its submission has failed    FAILED, likewise
 *   parked, stuck, discarded, skipped         FAILED
 *   none, and the key was never seen          MISSING
 *   none or another life, in the same span    SUCCEEDED
 *   none or another life, in a later span     UNKNOWN
 *
 * Reports are lost in a gap, when the daemon exits or sends `missed`. A key
 * removed during a gap leaves no trace, but the log counts each queue's
 * discards. A span is a period in which this count is known and constant, so a
 * key removed within a span was finished. There is no count below feature level
 * 4. */
#ifndef FS_CLI_WAIT_OUTCOMES_H
#define FS_CLI_WAIT_OUTCOMES_H

#include "fs/cli/wait/tasks.h"
#include "fs/ctl/record.h"
#include "ring/ring.h"

#define OUTCOMES_ASKED_MAX 1024 /* unanswered queries */

/* Of the whole queue, as the daemon has reported them last. */
struct queue_counts {
	bool are_known;
	bool lacks_workers, is_paused;
	uint64_t n_left, n_failed, n_done, n_retrying;
};

/* The log's count of the discarded keys of a queue. */
struct discards {
	bool is_counted;
	uint64_t series; /* counts are comparable only within a series */
	uint64_t n;
};

struct outcomes {
	struct tasks *tasks;	     /* borrowed */
	struct queue_counts *counts; /* borrowed */
	bool is_for_all;	     /* the verb waits for the whole queue */
	/* End a task when the submission that was current at its first reply
	 * has run, because a key that keeps being resubmitted may never end. */
	bool is_by_submission;
	bool is_removed; /* the queue was removed */
	uint64_t n_ends; /* key endings reported as they happened */
	/* Called for an attempt that ended through no fault of its command. May
	 * be NULL. */
	void (*on_interrupted)(void *data, const struct task *task,
			       const char *node, enum ring_cause cause,
			       uint64_t ended_us /* 0: unknown */);
	void *data;

	/* Private to outcomes.c. */
	struct discards last;
	uint32_t span;	      /* from 1; 0: nothing was heard yet */
	bool is_blind;	      /* keys may have been discarded uncounted */
	uint64_t n_discarded; /* by the count, since the first record */
	uint64_t n_named;     /* discards that were reported */
};

/* Append the next queries to out, as records. */
void outcomes_ask(struct outcomes *o, struct text *out);

/* Process a record from the watch. */
void outcomes_hear(struct outcomes *o, const struct record *r);

/* The watch is closed, and the next records come from another one. */
void outcomes_on_close(struct outcomes *o);

/* Ask about all pending tasks. */
void outcomes_ask_again(struct outcomes *o);

/* Ask about all deferred tasks. */
void outcomes_ask_deferred(struct outcomes *o);

/* Return the number of tasks that have not ended. */
size_t outcomes_left(const struct outcomes *o);

/* The progress of a wait for the whole queue. */
enum queue_stage {
	QUEUE_BUSY,
	QUEUE_UNLISTED, /* only keys that have failed are left: add their tasks */
	QUEUE_AT_REST, /* idle; any tasks complete the result */
};
enum queue_stage outcomes_queue_stage(const struct outcomes *o);

/* In a wait for the whole queue: say why keys without a task may not have
 * succeeded; NULL if all have. free() releases it. */
char *outcomes_queue_doubt(const struct outcomes *o);

/* Return whether all that the verb waits for has provably succeeded. */
bool outcomes_are_successes(const struct outcomes *o);

/* Return whether a cancellation of the key of task has provably taken effect. */
static inline bool outcomes_is_parked(const struct task *task)
{
	return task->outcome == OUTCOME_FAILED && task->is_parked;
}

#endif
