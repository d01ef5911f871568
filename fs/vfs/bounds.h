/* SPDX-License-Identifier: MIT */
/* Limits that the filesystem enforces and status/limits shows. */
#ifndef FS_VFS_BOUNDS_H
#define FS_VFS_BOUNDS_H

enum {
	/* Limits on temporary files, in total and per user. An editor's swap file
	 * for the longest note takes 130 kB. */
	SCRATCH_FILES = 8192,
	SCRATCH_BYTES = 64 << 20,
	SCRATCH_USER_FILES = 2048,
	SCRATCH_USER_BYTES = 8 << 20,
	/* Limits on the open files and memory of each user, except root and the
	 * mount's owner. */
	QUOTA_FILES = 1024,
	QUOTA_BYTES = 64 << 20,
};

/* Limits on a batch that is written to ctl. */
#define BATCH_LINE_MAX	(4096 + 255)	   /* bytes in a record */
#define BATCH_BYTES_MAX (50 * 1024 * 1024) /* bytes in a whole batch */
#define BATCH_OPS_MAX	200000		   /* ring operations in a batch */

#endif
