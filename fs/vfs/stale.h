/* SPDX-License-Identifier: MIT */
/* The threads that have received ESTALE. The kernel retries a system call only once, so
 * sharing.c must not ask them for another retry. Thread: the loop. */
#ifndef FS_VFS_STALE_H
#define FS_VFS_STALE_H

#include "fs/vfs/vfs.h"

/* Begin to track threads. Without this, none counts as having its retry left. */
void stale_init(struct tree *t);
void stale_finish(struct tree *t);

/* Like fuse_reply_err(). Every ESTALE that open(2), unlink(2) or rename(2) can receive
 * must be sent with this function. */
void stale_reply_error(fuse_req_t req, int error);

/* Return whether the system call of tid certainly has its retry left. Call this for a
 * request that ends the system call: the thread's next one has a retry again. */
bool stale_renew(struct tree *t, pid_t tid);

#endif
