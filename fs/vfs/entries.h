/* SPDX-License-Identifier: MIT */
/* The kernel's cache of the directory names in the root of the mount or of a queue.
 *
 * All users share that cache, and inotify_add_watch(2) sends no request but the
 * lookups. So the name of a directory is cached only if all users may watch it.
 *
 * A helper thread looks up the names of a root again in two cases:
 *
 * - The kernel may have cached them under other permissions: before an upgrade or a
 *   restart, or before the queue became private. The new reply replaces the timeout.
 * - A lookup was refused. The kernel then drops the name, and until the next successful
 *   lookup, getcwd(2) fails for all processes in that directory.
 *
 * The loop cannot use FUSE_NOTIFY_INVAL_ENTRY for this, which waits for the directory's
 * lock (fuse 1). Thread: the loop. */
#ifndef FS_VFS_ENTRIES_H
#define FS_VFS_ENTRIES_H

#include "fs/vfs/dir.h"

/* Return whether the kernel may cache the name of d in the root of queue. */
bool entries_may_cache(const struct tree *t, const struct dir *d,
		       uint32_t queue);

/* Have the uncached names in the root of queue, or in all roots, looked up soon. */
void entries_renew(struct tree *t, uint32_t queue);
void entries_renew_all(struct tree *t);

/* Return whether req is such a lookup. It is not a use of the directory. */
bool entries_is_renewal(fuse_req_t req);

/* Start the next renewal. Returns the deadline for the next call. */
uint64_t entries_tick(struct tree *t, uint64_t now_ms);
void entries_finish(struct tree *t);

#endif
