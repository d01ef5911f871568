/* SPDX-License-Identifier: MIT */
/* Keeps the herald from putting an outdated size into the cache of an open file.
 *
 * The herald raises a MODIFY with a SETATTR, whose reply contains the file's size. The
 * kernel caches that size when the herald's thread runs again, and unlike the size in
 * any other reply, it does so even if it has got a newer one meanwhile. That would undo
 * rule 1 of pages.h, and a reader would stop at the old size. So if the size has changed
 * since the reply, an open for reading waits until the herald has finished its call.
 *
 * Thread: the loop. */
#ifndef FS_VFS_LATE_SIZE_H
#define FS_VFS_LATE_SIZE_H

#include "fs/vfs/dir.h"
#include "fs/vfs/request.h"

void late_size_init(struct tree *t);
void late_size_finish(struct tree *t);

/* Record the size sent in reply to a SETATTR of the file n by the herald, the
 * process that raises inotify events. */
void late_size_record(struct tree *t, const struct node *n, off_t size);

/* Delay req if it opens a file for reading while a SETATTR reply with an outdated
 * size is in flight. Returns true if so; req is then dispatched again later. */
bool late_size_defers(fuse_req_t req, const struct request *r);

/* Resume the opens that need not wait any longer. */
void late_size_tick(struct tree *t);

#endif
