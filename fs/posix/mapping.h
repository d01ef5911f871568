/* SPDX-License-Identifier: MIT */
/* Tells a page fault from splice(2). Both send the same request, so the caller's
 * mappings are read from /proc. Thread: the loop. */
#ifndef FS_POSIX_MAPPING_H
#define FS_POSIX_MAPPING_H

#include "fs/vfs/call.h"
#include "fs/vfs/pages.h"

/* Find out whether the caller of c has mapped the inode ino. Then done() is called,
 * possibly inside this function, and must end with call_reply(). */
void mapping_inspect(struct call *c, fuse_ino_t ino,
		     void (*done)(struct call *c, enum pages_use use));

#endif
