/* SPDX-License-Identifier: MIT */
/* The table of directories, and the headers that the daemon needs for them. */
#ifndef FS_DAEMON_DIRS_H
#define FS_DAEMON_DIRS_H

#include "fs/fuse/ops.h"
#include "fs/keys/dirs.h"
#include "fs/rpc/dirs.h"
#include "fs/values/dirs.h"
#include "fs/vfs/tree.h"

/* Indexed by enum tree_dir. */
extern const struct dir *const daemon_dirs[];

#endif
