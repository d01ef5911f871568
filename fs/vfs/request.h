/* SPDX-License-Identifier: MIT */
/* The arguments of a request that names a file, for the steps of admit() in fuse/ops.c. */
#ifndef FS_VFS_REQUEST_H
#define FS_VFS_REQUEST_H

#include <fuse_lowlevel.h>

enum request_type {
	REQUEST_LOOKUP,
	REQUEST_GETATTR,
	REQUEST_SETATTR,
	REQUEST_ACCESS,
	REQUEST_OPEN,
	REQUEST_CREATE,
	REQUEST_MKNOD,
	REQUEST_UNLINK,
	REQUEST_RENAME,
	REQUEST_MKDIR,
	REQUEST_RMDIR,
};

/* Members that do not apply to its type are 0. Names are borrowed. */
struct request {
	enum request_type type;
	fuse_ino_t ino; /* the parent directory if name is set, else the file */
	const char *name;
	int flags; /* of an open or create, or the mask of access(2) */
	fuse_ino_t new_parent;
	const char *new_name;
};

#endif
