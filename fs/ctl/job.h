/* SPDX-License-Identifier: MIT */
/* Jobs: a batch of ctl is submitted to the ring in parts, each of them one
 * commit, so that others are served in between.
 *
 * A batch that fits into one request is one part. The parts of a larger one are
 * slices, each of which takes a node only a few milliseconds.
 *
 * A user has at most N_PARTS full parts under way, or as much in smaller ones;
 * if the user has several jobs, they take turns. So a caller with a single key
 * waits for no more than N_PARTS full parts of each other user, and many small
 * batches share a commit. The result of a part is recorded in each of its
 * items. After a failure the next part is sent all the same, because it
 * concerns other names. Thread: the loop. */
#ifndef FS_CTL_JOB_H
#define FS_CTL_JOB_H

#include "fs/ctl/batch.h"
#include "fs/vfs/vfs.h"

struct job;
struct sender;

/* A request to the ring, for some items of a job. */
struct job_part {
	struct job *job;
	struct batch_item *items;
	size_t n_items;
	size_t load;	     /* what it counts for in its user's limit */
	struct ring_op *ops; /* NULL: not under way */
	struct ring_request request;
};

/* Full parts that a user may have under way: while one is applied, the next is being
 * written to disk. */
enum {
	N_PARTS = 2
};

struct job {
	struct call *call;
	struct batch batch;	  /* owns the names, if it is a whole batch */
	struct batch_item *items; /* rc of each is its result */
	size_t n_items;

	/* Private to job.c. */
	size_t n_sent;
	size_t part_items; /* at most so many are in a part */
	bool carried_out;  /* at least one part was */
	int refusal; /* error of a part; an unknown outcome has priority */
	void (*done)(struct job *job);
	size_t n_open; /* parts under way */
	struct job_part parts[N_PARTS];
	struct sender *sender;
	bool has_more, waits;
	struct job *prev, *next; /* list of the sender's jobs that have more */
};

/* Carry out n items for c, and take them. Then done() is called, which must end
 * with job_free(). batch is taken, if it is not NULL. If the call was
 * interrupted, it has no req by then: requests under way were abandoned, and
 * the rest was not sent. */
void job_run(struct call *c, struct batch_item *items, size_t n,
	     void (*done)(struct job *job), const struct batch *batch);

/* Resume the jobs that throttle.h has paused. Returns when to call this again. */
uint64_t jobs_tick(struct tree *t, uint64_t now_ms);

/* Return 0, or the error if no part is known to have been carried out. */
int job_rc(const struct job *job);

void job_free(struct job *job);

#endif
