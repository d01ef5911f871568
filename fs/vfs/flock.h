/* SPDX-License-Identifier: MIT */
/* Node-local file locks, and limits on blocked callers. Thread: the loop. */
#ifndef FS_VFS_FLOCK_H
#define FS_VFS_FLOCK_H

#include "fs/vfs/dir.h"

void tree_lock_init(struct tree *t);
void tree_lock_finish(struct tree *t);

/* Handle flock(2) of h, whose node is ino, as a local lock. Replies: err 0,
 * EWOULDBLOCK, EINTR, ENOLCK, ESTALE. Unlocking never fails. */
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
void tree_lock_drain(struct tree *t);

/* Count a call of user uid that waits for another caller, as for a lock.
 * Returns false if the user has too many of them; call tree_wait_end() in any
 * case. */
bool tree_wait_begin(struct tree *t, uid_t uid);
void tree_wait_end(struct tree *t, uid_t uid);
/* Return the deadline for a call that starts waiting now, given the kernel's
 * request timeout. */
uint64_t tree_wait_until(const struct tree *t);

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
