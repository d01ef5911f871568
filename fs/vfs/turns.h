/* SPDX-License-Identifier: MIT */
/* Threads that open the same name in a DIR_TAKES_TURNS take turns.
 *
 * There, each open has a node of its own, but the kernel remembers only one
 * node for each name. A thread that is told another node
 * looks the name up again, and by then the next thread may have changed it once
 * more. If N threads do this at the same time, each open needs about N/2
 * lookups. So only a few threads have a place, from their first lookup to their
 * open, and the lookups of the others wait for one.
 *
 * The kernel may hold a lock of the directory during a lookup, and the thread
 * with a place may need it. Or that thread does not want to open the file at
 * all, as stat(1). So a place is lost after 2 ms without a request. Users do
 * not wait for each other. Thread: the loop. */
#ifndef FS_VFS_TURNS_H
#define FS_VFS_TURNS_H

#include "fs/vfs/vfs.h"

/* Return whether the lookup req of name must wait. If so, it is dispatched again. */
bool turns_defer(fuse_req_t req, fuse_ino_t parent, const char *name);

/* The thread pid opens what it has looked up. */
void turns_end(struct tree *t, pid_t pid);

/* Continue with the lookups whose turn has come. Returns when the next call is
 * due. */
uint64_t turns_tick(struct tree *t, uint64_t now_ms);

void turns_finish(struct tree *t);

#endif
