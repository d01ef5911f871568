/* SPDX-License-Identifier: MIT */
/* Further node ids of a log in events/. Only the kernel tells them apart: tree_node(), the
 * inode number and the lock of flock(2) are the same for all. */
#ifndef FS_VFS_ALIAS_H
#define FS_VFS_ALIAS_H

#include "fs/vfs/dir.h"

/* Return the alias number n of the log id. Aliases repeat after 127. */
fuse_ino_t tree_alias_of(uint64_t id, unsigned n);

#endif
