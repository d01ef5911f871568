/* SPDX-License-Identifier: MIT */
/* Permissions (permit.c). Each function answers for the caller of req, with 0 or
 * an errno: EACCES, or EPERM for what only an owner may do. Thread: the loop. */
#ifndef FS_POSIX_PERMIT_H
#define FS_POSIX_PERMIT_H

#include "fs/vfs/vfs.h"

/* These are the bits of access(2) and of a mode. */
enum permit_rights {
	PERMIT_EXECUTE = 1,
	PERMIT_WRITE = 2,
	PERMIT_READ = 4,
};

/* To change the names in a directory needs PERMIT_WRITE. */
int permit(fuse_req_t req, const struct node *n, unsigned rights);
/* Like permit(), for open(2). */
int permit_open(fuse_req_t req, const struct node *n, unsigned rights);
/* Return whether the mount has a group, and the caller is neither a member, nor
 * root, nor the mount's owner. Such a user sees only health and counts. */
bool permit_is_outsider(fuse_req_t req);
/* To use the keys of a queue, or of the top level: only by the mount's group, and
 * by the mode of a private queue. The right to search that is always needed, and
 * rights may be 0. The mount's owner has all rights. */
int permit_queue(fuse_req_t req, uint32_t queue, unsigned rights);
/* The same for the directory d of queue, or for NULL its root. Some directories
 * do not need the mount's group: see tree_is_for_group(). */
int permit_dir(fuse_req_t req, const struct dir *d, uint32_t queue,
	       unsigned rights);
/* The same, for the directory that n is or is in. permit() includes this. */
int permit_within(fuse_req_t req, const struct node *n, unsigned rights);
/* To take or claim a key there. Who may only submit must not be able to finish
 * the keys of others, or to fill the queue's limit. 0 or EPERM. */
int permit_take(const struct call *c, uint32_t queue);
/* Return whether the ring lets uid change key, for example retry it. */
bool permit_key(const struct tree *t, const struct ring_key *key, uid_t uid);
/* To create or remove name in directory n, or to move it there. */
int permit_name(fuse_req_t req, const struct node *n, const char *name);
/* For a file that is not open. new and to_set are those of setattr. */
int permit_setattr(fuse_req_t req, const struct node *n, const struct stat *new,
		   int to_set);

/* Return whether the caller may create and remove files, by the mode of the
 * directories. This is for operations that are open to everybody who may
 * read. */
bool permit_change(fuse_req_t req);

#endif
