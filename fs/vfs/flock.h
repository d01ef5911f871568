/* SPDX-License-Identifier: MIT */
/* Node-local file locks, and limits on blocked callers. Thread: the loop. */
#ifndef FS_VFS_FLOCK_H
#define FS_VFS_FLOCK_H

#include "fs/vfs/dir.h"

void tree_lock_init(struct tree *t);
void tree_lock_finish(struct tree *t);

/* Handle flock(2) on h with a lock that is local to this machine. ino is the file's
 * node id. Replies with success, EWOULDBLOCK, EINTR, ENOLCK or ESTALE. Unlocking
 * never fails. */
void tree_lock_ask(fuse_req_t req, fuse_ino_t ino, struct handle *h, int op);
/* Give h an exclusive lock, if the lock is free. */
void tree_lock_take(struct tree *t, struct handle *h);
/* Release the lock that h holds. */
void tree_lock_drop(struct tree *t, struct handle *h);
/* Handle the last close of h. */
void tree_lock_close(struct tree *t, struct handle *h);
/* Set the version of the object that the lock ino protects. Callers waiting for
 * another version are notified. */
void tree_lock_renew(struct tree *t, uint64_t ino, uint64_t version);

/* Grant free locks to waiters, and drop the queue positions of interrupted
 * callers that have not retried. Returns the time at which to call this again. */
uint64_t tree_lock_tick(struct tree *t, uint64_t now_ms);
/* Drop the wait queue positions reserved for interrupted callers, before an
 * unmount. */
void tree_lock_drain(struct tree *t);

/* Increment the number of requests of the user uid that are blocked by other
 * callers, for example on a lock. Returns false if that exceeds the user's limit.
 * Call tree_wait_end() even then. */
bool tree_wait_begin(struct tree *t, uid_t uid);
void tree_wait_end(struct tree *t, uid_t uid);

/* Return whether h has an exclusive local lock. */
bool tree_lock_is_held(const struct handle *h);
/* Iterate over the files that have the lock ino, shared or exclusive. Begin with
 * NULL for `after`. Returns NULL after the last. */
const struct handle *tree_lock_next_holder(const struct tree *t, uint64_t ino,
					   const struct handle *after);
/* Save the local lock that h holds, and restore it. */
void tree_lock_save(const struct handle *h, struct buf *out);
void tree_lock_load(struct tree *t, struct handle *h, struct bytes_in *in);
/* Return whether a queue position is reserved for an interrupted caller, or a
 * lock is about to be granted. */
bool tree_lock_is_busy(const struct tree *t);

#endif
