/* SPDX-License-Identifier: MIT */
/* The status of `once --every` jobs. The log has only the keys of their runs,
 * so each node indexes these keys to derive each job's state. Thread: the
 * loop. */
#ifndef FS_STATUS_CRON_H
#define FS_STATUS_CRON_H

#include "fs/text/slot.h"
#include "ring/queues.h"

#define CRON_JOBS_MAX	  4096 /* further jobs are not monitored */
#define CRON_SKIPPED_WARN 3    /* consecutive runs skipped due to overlap */

/* Shown instead of the name of a job in a private queue. */
#define CRON_HIDDEN_NAME "(private)"
#define CRON_FAILURES	 3 /* failures listed in a warning */

/* The index of jobs and runs. Start from {0}. */
struct cron {
	bool is_open;
	struct cron_job *jobs;
	struct cron_run *runs;
	struct cron_key
		*unfinished;   /* keys of `once`, with or without --every */
	struct shares *shares; /* per-user job counts */
};

/* Names are borrowed until the next turn of the loop. */
struct cron_facts {
	const char *name, *queue;
	const char *state; /* ok, running, failed, missed, hangs or retired */
	bool is_retired;
	struct slot last;	 /* the slot of the latest run */
	struct slot next;	 /* the first slot that can still get a run */
	const char *last_result; /* done, failed, skipped or missed; or NULL */
	uint64_t patience_s;	 /* `once --patience` of that run */
	uint64_t last_success_s; /* 0: none is known */
	uint64_t n_missed;  /* whole slots since last, beyond the patience */
	uint64_t n_skipped; /* runs skipped while an earlier one is active */
	uint64_t running_s; /* duration of the active run */
};

/* A key of `once` that waits for another attempt. The names are borrowed until
 * the next turn of the loop. */
struct cron_failure {
	const char *name, *queue;
	bool is_slot;	/* the key is a run of `once --every` */
	bool is_recent; /* a waiting caller need not have taken it yet */
};

/* Build the index from all keys, unless it already exists. */
void cron_open(struct cron *c, const struct ring *r);
void cron_finish(struct cron *c);

void cron_on_change(struct cron *c, const struct ring_change *change);

/* Return the status of all jobs, as a new array of *n. free() releases it. */
struct cron_facts *cron_gather(const struct cron *c, const struct ring *r,
			       uint64_t now_s, size_t *n);

/* Return the next run to renew, or NULL. The last run of an unretired job is
 * renewed after half of its `keep` time. Otherwise a job that stopped running
 * would be forgotten, and its warning would disappear. Start with *at set to
 * NULL. */
const struct ring_key *cron_next_stale(struct cron *c, const struct ring *r,
				       struct cron_job **at);

/* Get the oldest failures, and return their number. With hides, those of private
 * queues are named "(private)". */
size_t cron_failures(const struct cron *c, const struct ring *r, bool hides,
		     struct cron_failure out[CRON_FAILURES]);

/* For each private queue, keep only the job in the worst state, and name it
 * "(private)". Returns the new number of jobs. */
size_t cron_hide(struct cron_facts *all, size_t n, const struct ring *r);

/* Keep only the jobs of one queue. Returns their number. */
size_t cron_select(struct cron_facts *all, size_t n, const char *queue);

#endif
