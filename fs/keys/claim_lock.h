/* SPDX-License-Identifier: MIT */
/* Locks on the files of keys/, which make `flock keys/K COMMAND` a worker (worker.h).
 *
 * Only an exclusive lock on a read-only descriptor is special. A writer may lock a
 * new key just to guard its own write. The result depends on the key:
 *
 *   just created by a read-only open    the file becomes its worker
 *   offered here, at the top level      the file takes it, as in recover/
 *   here, but not held or given back    EWOULDBLOCK, or a command would run without it
 *   any other                           an ordinary lock
 *
 * flock(1) opens and then locks, so another caller can lock a new key before its
 * creator does. That caller becomes the worker, and the creator is refused.
 *
 * Thread: the loop. */
#ifndef FS_KEYS_CLAIM_LOCK_H
#define FS_KEYS_CLAIM_LOCK_H

#include "fs/vfs/vfs.h"

/* Call this when the open file h has claimed the key id. */
void claim_lock_on_claim(struct tree *t, const struct handle *h, uint64_t id);

/* For struct files of keys/. */
bool claim_lock_is_local(struct tree *t, const struct handle *h, int op);
int claim_lock_on_locked(struct tree *t, struct handle *h);
void claim_lock_load(struct tree *t, struct handle *h, struct bytes_in *in);

#endif
