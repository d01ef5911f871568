/* SPDX-License-Identifier: MIT */
/* Decides how long a change waits for those of other callers, to share their commit.
 *
 * The directory lock lets changes arrive only one by one, so without a delay most commits
 * would carry one or two. There are two rules:
 *
 * - A few threads that come straight back after each result are *prompt*. A batch waits for
 *   all of them, because that takes less time than a second commit. Nothing waits for a
 *   thread that pauses, or for a shell loop, whose commands are new threads.
 * - Otherwise a batch is sent once half of the waiting callers have joined it, so that the
 *   other half keeps the lock busy during the commit.
 *
 * This module does no I/O. */
#ifndef FS_VFS_CROWD_H
#define FS_VFS_CROWD_H

#include <stdint.h>
#include <sys/types.h>

enum {
	/* More callers take about as long to pass the lock as a commit does. */
	CROWD_PROMPT_MAX = 24,
	CROWD_CORK_MAX_MS = 10,
};

/* Callers that wait for each other. The initial value is all zeros. */
struct crowd {
	unsigned n_retries; /* callers that wait; written by sharing.c */
	pid_t last_tid;	    /* the thread that made the last change */

	unsigned n_corked;  /* changes in the batch that is being collected */
	uint64_t commit_us; /* the average time of a commit; 0: unknown */
	pid_t sender;	    /* whose commit is being timed, or 0 */
	uint64_t sent_us;   /* when that began */
	struct regular {    /* the latest threads */
		pid_t tid;
		bool is_prompt;
		uint64_t joined_us, left_us;
	} regulars[CROWD_PROMPT_MAX];
};

/* The thread tid has asked for a change. */
void crowd_on_join(struct crowd *c, pid_t tid, uint64_t now_us);
/* Its change is submitted. Return how long the ring may delay that; 0 sends the batch. */
uint8_t crowd_on_submit(struct crowd *c, pid_t tid, uint64_t now_us);
/* Its change has a result. */
void crowd_on_result(struct crowd *c, pid_t tid, uint64_t now_us);
/* Its system call returns. */
void crowd_on_leave(struct crowd *c, pid_t tid, uint64_t now_us);

/* Return how long any other request of these callers may be delayed. */
uint8_t crowd_cork_ms(const struct crowd *c);

#endif
