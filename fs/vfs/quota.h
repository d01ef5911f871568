/* SPDX-License-Identifier: MIT */
/* Limits what each user can make this daemon keep: open files, the bytes that
 * they hold, and names that the kernel refers to.
 *
 * Any user may read, and members of the group may write, but neither may
 * exhaust the memory of the mount. The mount's owner and root have no limit.
 * Thread: the loop. */
#ifndef FS_VFS_QUOTA_H
#define FS_VFS_QUOTA_H

#include "fs/vfs/bounds.h"
#include "fs/vfs/vfs.h"

enum {
	/* For all users together, since one person may have thousands of uids
	 * (subuid(5)). */
	QUOTA_ALL_FILES = 16 * QUOTA_FILES,
	QUOTA_ALL_BYTES = 8 * QUOTA_BYTES,
	QUOTA_NAME = 1024, /* bytes that a name counts for: two, and a struct */
};

/* Count more files and bytes for uid. 0; -ENOSPC: the limit is reached, and
 * nothing is counted. */
int quota_take(struct tree *t, uid_t uid, size_t n_files, size_t n_bytes);

/* The same, whatever the limits are: for what the process before this one has
 * allowed. */
void quota_keep(struct tree *t, uid_t uid, size_t n_files, size_t n_bytes);

/* Return whether uid could open n more files. */
bool quota_has_files_left(const struct tree *t, uid_t uid, size_t n);

/* Log that the cluster has refused uid, because it has room for only `limit` of `what`,
 * or because of that user's share. The caller gets just ENOSPC. */
void quota_log_refusal(const struct tree *t, uid_t uid, unsigned limit,
		       const char *what);

/* Subtract files and bytes. */
void quota_give(struct tree *t, uid_t uid, size_t n_files, size_t n_bytes);

#endif
