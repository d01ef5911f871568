/* SPDX-License-Identifier: MIT */
/* The jobs of `once --every`. The log knows only the keys of their runs, so each node
 * keeps an index of those, from which it judges the jobs. Thread: the loop. */
#ifndef FS_STATUS_CRON_H
#define FS_STATUS_CRON_H

#include "fs/text/slot.h"
#include "ring/queues.h"

#define CRON_JOBS_MAX	  4096 /* more are not watched */
#define CRON_SKIPPED_WARN 3    /* runs in a row, behind one that goes on */
#define CRON_FAILURES	  3    /* that a warning names */

/* Zero at first. */
struct cron {
	bool is_open;
	struct cron_job *jobs;
	struct cron_run *runs;
	struct cron_key *unfinished; /* all of `once`, also without --every */
	struct shares *shares;	     /* of the number of jobs */
};

/* Names are borrowed until the next turn of the loop. */
struct cron_facts {
	const char *name, *queue;
	const char *state; /* ok, running, failed, missed, hangs or retired */
	bool is_retired;
	struct slot last;	 /* the newest slot that has a run */
	uint64_t last_success_s; /* 0: none is known */
	uint64_t n_missed;	 /* whole slots since last */
	uint64_t n_skipped;	 /* behind a run that goes on */
	uint64_t running_s;	 /* for so long */
};

/* A key of `once` that waits for another attempt. Borrowed in the same way. */
struct cron_failure {
	const char *name, *queue;
};

/* Look at all keys, unless that was done. */
void cron_open(struct cron *c, const struct ring *r);
void cron_finish(struct cron *c);

void cron_on_change(struct cron *c, const struct ring_change *change);

/* Judge all jobs, as a new array of *n; free() releases it. */
struct cron_facts *cron_gather(const struct cron *c, const struct ring *r,
			       uint64_t now_s, size_t *n);

/* Get the next run that must be renewed, or NULL: the last one of a job that is not
 * retired, when half of its `keep` is over. Without it, a job that has stopped would
 * be forgotten, and with it the warning. *at is NULL at first. */
const struct ring_key *cron_next_stale(struct cron *c, const struct ring *r,
				       struct cron_job **at);

/* Get the oldest failures, and return their number. With hides, those of private
 * queues are named "(private)". */
size_t cron_failures(const struct cron *c, const struct ring *r, bool hides,
		     struct cron_failure out[CRON_FAILURES]);

/* Of the n jobs in all, leave one for each private queue: that in the worst
 * state, as "(private)". Returns how many are left. */
size_t cron_hide(struct cron_facts *all, size_t n, const struct ring *r);

/* Leave only the jobs of one queue. Returns how many these are. */
size_t cron_select(struct cron_facts *all, size_t n, const char *queue);

#endif
