/* SPDX-License-Identifier: MIT */
/* A worker thread that does blocking jobs in order, for the loop.
 *
 *   loop: disk_post(job) ... -> worker: work(job), work(job), flush() once
 *        -> wake() -> loop: disk_take(): done(job), done(job)
 *
 * All jobs that the worker finds waiting are one batch and share one flush: so
 * appends of several entries cost one fdatasync. The two thread wake-ups cost 7
 * us of the 100 us that a durable append takes (measured against AIO on
 * O_DIRECT, which holds the loop for 14 us instead).
 *
 * The workers of a group share a descriptor table that the loop's thread does
 * not use: a file that one of them opened must be closed by one of them.
 *
 * With inline_jobs there is no thread: disk_step() does a worker's work, when
 * the caller says so, in the caller's thread and time. This lets a simulator
 * decide how long the disk takes, and lose the posted jobs when the power fails
 * (disk_abandon). */
#ifndef RING_DISK_DISK_H
#define RING_DISK_DISK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct disk;

/* A job. Embedded in the owner's own struct; it must stay in place until
 * done(). */
struct disk_job {
	int (*work)(struct disk_job *job);  /* thread: worker. 0 or -errno */
	void (*done)(struct disk_job *job); /* thread: loop; rc is set */
	int rc; /* result of work, or of the batch's flush if work gave 0 */
	struct disk_job *next;
};

struct disk_config {
	const char *name;	  /* of the thread; at most 15 bytes */
	int (*flush)(void *data); /* thread: worker; NULL: none */
	void (*wake)(void *data); /* thread: worker. Make the loop call
				   * disk_take() soon */
	void *flush_data, *wake_data;
	bool inline_jobs; /* no thread: the caller uses disk_step() */
};

struct disk *disk_create(const struct disk_config *config);

void disk_post(struct disk *d, struct disk_job *job);

/* Run done() of every job that is finished. Thread: loop. */
void disk_take(struct disk *d);

/* With inline_jobs: do the jobs posted so far, as one batch. False: there were
 * none. */
bool disk_step(struct disk *d);

/* With inline_jobs: end as if the machine had stopped. The remaining jobs are
 * not done: their done() is called with -ECANCELED, and d is released. */
void disk_abandon(struct disk *d);

/* Has the worker been asked to end? A work() that waits for something must then
 * give up. Thread: any. */
bool disk_is_closing(const struct disk *d);

/* Give other processes a turn. A long work() that no caller waits for calls this
 * about once a millisecond. It drops a raised priority for the rest of the job, and
 * sleeps briefly if threads are waiting for a processor. A worker that is closing
 * does neither. Thread: worker. */
void disk_yield(struct disk *d);

/* Let the worker do what is posted, end it, and run the last done()s. Release
 * d. If the worker is still stuck at the time until_ms (boot_ms()), leave it
 * behind: false is returned, d stays allocated, and none of the caller's
 * functions is called any more. */
bool disk_destroy(struct disk *d, uint64_t until_ms);

#endif
