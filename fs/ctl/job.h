/* SPDX-License-Identifier: MIT */
/* Jobs: a batch of ctl is submitted to the ring in parts, each of them one
 * commit, so that others are served in between.
 *
 * A batch that fits into one request is one part. The parts of a larger one are
 * slices, each of which takes a node only a few milliseconds.
 *
 * A job has one part under way at a time. Two requests can overtake each other on their way
 * to the leader, or when one is repeated, and the items must take effect in order.
 *
 * A user has at most two full parts under way, or as much in smaller ones;
 * if the user has several jobs, they take turns. So a caller with a single key
 * waits for no more than two full parts of each other user, and many small
 * batches share a commit. The result of a part is recorded in each of its
 * items. If a part fails as a whole, no more is sent, because later keys would
 * run before the missing ones.
 *
 * A job that loses its call can be paused. Its part under way is completed, but it
 * sends no more, because permissions can only be checked for a caller that waits.
 *
 * Thread: the loop. */
#ifndef FS_CTL_JOB_H
#define FS_CTL_JOB_H

#include "fs/ctl/batch.h"
#include "fs/vfs/vfs.h"

struct job;
struct sender;

/* A request to the ring, for some items of a job. */
struct job_part {
	struct batch_item *items;
	size_t n_items;
	size_t load;	     /* what it counts for in its user's limit */
	struct ring_op *ops; /* NULL: not under way */
	struct ring_request request;
};

struct job {
	struct call *call;	  /* NULL if the job is paused or cancelled */
	struct batch batch;	  /* owns the names, if it is a whole batch */
	struct batch_item *items; /* rc of each is its result */
	size_t n_items;
	/* Where to store the job if it is paused. If NULL, it is cancelled instead. */
	struct job **paused;

	/* Private to job.c. */
	uid_t uid;
	size_t n_sent;
	size_t part_items; /* at most so many are in a part */
	bool carried_out;  /* at least one part was */
	int refusal;	   /* the error of the part that has failed */
	void (*done)(struct job *job);
	struct job_part part;
	struct sender *sender;
	bool has_more, waits, is_cancelled;
	struct job *prev, *next; /* list of the sender's jobs that have more */
};

/* Create a job of the user uid. It takes the n items. done() is called when all of them
 * have results, and must call job_free() and answer job->call. */
struct job *job_make(uid_t uid, struct batch_item *items, size_t n,
		     void (*done)(struct job *job));

/* Carry out a new or paused job for c. */
void job_run(struct job *job, struct call *c);

/* Abandon the parts under way of a job that has no call, and free it without calling
 * done(). Accepts NULL. */
void job_cancel(struct job *job);

/* Return whether any job has a part under way, or is about to send one. */
bool jobs_are_busy(const struct tree *t);

/* Resume the jobs that throttle.h has paused. Returns when to call this again. */
uint64_t jobs_tick(struct tree *t, uint64_t now_ms);

/* Return 0, or the error if no part is known to have been carried out. */
int job_rc(const struct job *job);

void job_free(struct job *job);

#endif
