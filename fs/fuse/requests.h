/* SPDX-License-Identifier: MIT */
/* Interfaces between ops.c and the files that answer some of the kernel's
 * requests for it. Thread: the loop. */
#ifndef FS_FUSE_REQUESTS_H
#define FS_FUSE_REQUESTS_H

#include "fs/fuse/ops.h"
#include "fs/vfs/request.h"
#include "fs/vfs/vfs.h"

/* Look up a name. Replies: entry; err ENOENT, ENAMETOOLONG, ENOSPC. */
void tree_lookup(fuse_req_t req, fuse_ino_t parent, const char *name);
/* Return whether req is a lookup that must wait for its turn (vfs/turns.h). */
bool tree_lookup_defers(fuse_req_t req, const struct request *r);
/* Report req to vfs/watchers.h. Returns true if it was a lookup of that module's helper,
 * and is answered. */
bool tree_track_names(fuse_req_t req, const struct request *r);
/* Answer a lookup with the directory ino, whose queue or attempt may be gone. */
void tree_reply_dir(fuse_req_t req, fuse_ino_t ino);
/* The kernel drops nlookup references that it got from lookups. */
void tree_forget_refs(fuse_req_t req, fuse_ino_t ino, uint64_t nlookup);
void tree_forget_batch(fuse_req_t req, size_t n,
		       struct fuse_forget_data *forgets);

/* Return whether the request comes from the herald. */
bool announce_asks(const struct tree *t, fuse_req_t req);
/* Return whether it is a lookup in d for an announcement, and not one on the
 * way to the directory of a queue. */
bool announce_looks_up(const struct tree *t, fuse_req_t req,
		       const struct dir *d);
/* Refuse the lookup, and return true, if it is the herald's on its way into a queue
 * that is gone. */
bool announce_stops_at(fuse_req_t req, const struct node *at, const char *name);
void announce_lookup(fuse_req_t req, const struct node *at, const char *name);
/* Answer a request of the herald, and return true, unless it only reads. */
bool announce_takes(fuse_req_t req, const struct request *r);

/* Replies: err 0, EPERM, EINVAL, ENAMETOOLONG, EFBIG, EROFS, ENOENT and the
 * directory's. Never EXDEV, after which mv would copy and delete. */
void tree_rename(fuse_req_t req, fuse_ino_t parent, const char *name,
		 fuse_ino_t new_parent, const char *new_name,
		 unsigned int flags);

/* Return whether req is a lookup that may belong to a rename which has lost its source to
 * a rival. If so, it fails with ESTALE. Call this once for each admitted request. */
bool tree_rename_restarts(fuse_req_t req, const struct request *r);

/* Open files without contents, for the herald and for scanners. Replies: open; err
 * EPERM. */
extern const struct files announce_files;
void announce_open_empty(fuse_req_t req, uint64_t id, int flags);

/* The reply_error() of a read-only open. A virus scanner gets an empty file instead of
 * one that is gone. */
void scanner_open_or_fail(struct call *c, int error);

/* Listings. Replies: open, err ENOTDIR; buf. */
extern const struct files listing_files;
/* A waiter is an open recover/ that attracts keys. One can be added under the
 * handle that an earlier daemon has given out. */
bool listing_is_waiter(const struct handle *h);
void listing_add_waiter(struct tree *t, uint64_t number);
void tree_opendir(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi);
void tree_readdir(fuse_req_t req, fuse_ino_t ino, size_t size, off_t off,
		  struct fuse_file_info *fi);

/* Extended attributes. Replies: buf, xattr; err ENODATA, ENOENT, ERANGE.
 * Setting one: 0, EPERM and the files' errors; or EOPNOTSUPP, after which cp -p
 * uses chmod. */
void tree_getxattr(fuse_req_t req, fuse_ino_t ino, const char *name,
		   size_t size);
void tree_listxattr(fuse_req_t req, fuse_ino_t ino, size_t size);
void tree_setxattr(fuse_req_t req, fuse_ino_t ino, const char *name,
		   const char *value, size_t size, int flags);
void tree_removexattr(fuse_req_t req, fuse_ino_t ino, const char *name);

#endif
