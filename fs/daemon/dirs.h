/* SPDX-License-Identifier: MIT */
/* The directories of the tree, and what the daemon calls in their rooms. */
#ifndef FS_DAEMON_DIRS_H
#define FS_DAEMON_DIRS_H

#include "fs/fuse/ops.h"
#include "fs/keys/dirs.h"
#include "fs/rpc/dirs.h"
#include "fs/values/dirs.h"
#include "fs/vfs/tree.h"

/* By enum tree_dir. */
extern const struct dir *const daemon_dirs[];

#endif
