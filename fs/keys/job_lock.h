/* SPDX-License-Identifier: MIT */
/* flock(2) on the path of an attempt.
 *
 * That file shares the lock of owned/K, so that others can see whether a worker has the
 * key. But the job of that worker would then wait for its own end, so it gets a separate
 * lock. Thread: the loop. */
#ifndef FS_KEYS_JOB_LOCK_H
#define FS_KEYS_JOB_LOCK_H

#include "fs/vfs/vfs.h"

/* The members defer_lock and lock of the attempt's struct files. */
bool job_lock_defer(fuse_req_t req, const struct handle *h);
int job_lock_choose(struct tree *t, const struct handle *h, uint64_t *ino,
		    uint64_t *version);

/* End the job's lock with its attempt. */
void job_lock_on_change(struct tree *t, const struct ring_change *change);

#endif
