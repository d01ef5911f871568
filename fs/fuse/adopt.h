/* SPDX-License-Identifier: MIT */
/* Takes over a persistent mount that earlier daemons may have served.
 *
 * The kernel still has node ids and file handles from those daemons. Ids that
 * come from the Raft log mean the same to every daemon (but see
 * fs/vfs/generation.h). All other ids, and all handles, start at
 * tree_config.first_id, so they never collide with old ones.
 *
 * Thread: the loop. */
#ifndef FS_FUSE_ADOPT_H
#define FS_FUSE_ADOPT_H

#include "fs/vfs/journal.h"
#include "fs/vfs/tree.h"

struct fuse_in_header;

/* Restore the state in the previous daemon's journal, and raise inotify events
 * for what has changed. Call this after tree_create(), once the workers are restored. */
void adopt_replay(struct tree *t, struct bytes_in records);

/* Write the current state to the journal j, and append all later changes. j is
 * borrowed until the next call, and may be NULL. */
void adopt_record(struct tree *t, struct journal *j);

/* Check a request of len bytes before it is dispatched, and journal its poll
 * handle, if any. Returns 0, or ENOTCONN if the request refers to an open file or
 * a key's inode from an earlier daemon. */
int adopt_screen(struct tree *t, const struct fuse_in_header *in, size_t len);

#endif
