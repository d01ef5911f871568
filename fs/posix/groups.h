/* SPDX-License-Identifier: MIT */
/* The groups of a caller (groups.c). Thread: the loop. */
#ifndef FS_POSIX_GROUPS_H
#define FS_POSIX_GROUPS_H

#include "fs/vfs/tree_impl.h"

/* Return whether the caller of req is a member of gid. */
bool groups_include(fuse_req_t req, gid_t gid);

#endif
