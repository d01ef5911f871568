/* SPDX-License-Identifier: MIT */
/* Compares a caller's job with the one that the host has stored for the batch,
 * checks that its command can run, and stores it.
 *
 * The reader may yet refuse the input. So a job that would replace another is pending at
 * first: the stored one stays in force, and its commands go on. */
#ifndef FS_CLI_BATCH_AGENT_ADMISSION_H
#define FS_CLI_BATCH_AGENT_ADMISSION_H

#include <sys/types.h>

#include "fs/cli/batch/hosts/frames.h"
#include "fs/cli/batch/hosts/message.h"

/* All members are borrowed. */
struct admission {
	const char *workdir;
	struct job *job;
	int callers;	     /* the descriptor of our LOCK_CALLERS */
	struct frames *wire; /* warnings for the user are queued here */
	/* Output: the batch's state, any conflict, and the status of the
	 * command check. */
	struct report *report;
	/* Output: the limits that ROLE_CHECKER prints. Must point to
	 * WORKDIR_VALUE_SIZE zeroed bytes. */
	char *limits;

	/* Private to admission.c. */
	bool is_accepted; /* the run can no longer be refused */
	pid_t old_keeper; /* the keeper that admission_run() has found, or 0 */
	void (*on_wait)(void *data);
	void *data;
};

/* Check a->job. Store it, or set report->is_pending, which can also come with an error.
 * Returns NULL, or why the job was refused; that message may point into stderr_text. */
const char *admission_run(struct admission *a, struct text *stderr_text);

/* Store a pending job. If it differs from the stored one, stop the old commands, even if
 * the new one cannot run here, and call on_wait about once a second until they have ended.
 * Returns like admission_run(). */
const char *admission_accept(struct admission *a, void (*on_wait)(void *data),
			     void *data, struct text *stderr_text);

/* For --resume=BATCH, look for the batch's queue in the ring of the node in node_dir,
 * which must be ready. That finds a batch of which this host has no job: one that ran
 * on other hosts of `up`, or that a release before 1.3.0 has paused. Sets
 * report->has_queue, or CONFLICT_QUEUE if the user has given only the batch's ID. */
void admission_find_queue(const char *workdir, const char *node_dir,
			  const struct job *job, struct report *report);

#endif
