/* SPDX-License-Identifier: MIT */
/* The tree of a persistent mount, which earlier daemons may have served.
 *
 * The kernel still has their node ids and handles. Ids that come from the log mean
 * the same to every daemon (but see fs/vfs/generation.h). All others, and all handles, are counted from
 * tree_config.first_id, so this daemon never takes an old one for its own.
 *
 * Thread: the loop. */
#ifndef FS_FUSE_ADOPT_H
#define FS_FUSE_ADOPT_H

#include "fs/vfs/journal.h"
#include "fs/vfs/tree.h"

struct fuse_in_header;

/* Continue from the journal of the last daemon, and tell watchers what has
 * changed. Call this right after tree_create(). */
void adopt_replay(struct tree *t, struct bytes_in records);

/* Add the present state to j, and all changes from now on. j is borrowed until
 * the next call, and may be NULL. */
void adopt_record(struct tree *t, struct journal *j);

/* Look at a request of len bytes before it is handled. Returns 0, or ENOTCONN if it
 * is about a file that was opened under an earlier daemon. */
int adopt_screen(struct tree *t, const struct fuse_in_header *in, size_t len);

#endif
