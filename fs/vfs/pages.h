/* SPDX-License-Identifier: MIT */
/* Keeps reads through the kernel's page cache correct.
 *
 * All files are opened with direct_io, so read(2) always asks the daemon.
 * mmap(2) uses the page cache anyway, and on some kernels so do splice(2),
 * sendfile(2) and copy_file_range(2). They stop at the size that the kernel has
 * cached, without a request, and all open files of an inode share the pages.
 * While an inode is open for reading, these rules therefore apply:
 *
 *  1. The first open raises the cached size to the size of the contents. If
 *     that is unknown, it becomes huge, so that the kernel has to ask.
 *  2. A request for pages is served only if the cached size is right, and all
 *     readers have the same contents. Otherwise it fails with EINVAL, the error
 *     of a file that does not support splice(2), and programs then use read(2).
 *  3. A size that would cut off what a reader gets is kept out of the cache.
 *     stat(2) still shows it.
 *  4. The last close removes the pages from the cache.
 *
 * A page fault has no fallback, and SIGBUS would kill the program. So a process
 * that has or may have mapped the file gets its pages in any case, and rule 3 does
 * not count them. Where splice(2) bypasses the cache (posix/mapping.h), every request
 * for pages is a page fault, so rule 2 never applies. The size still matters there,
 * because copy_file_range(2) stops at it on all kernels.
 *
 * The open files of `take` share an inode but not their contents, so it refuses all
 * requests for pages. Each lookup caches a size that covers any path, so that the kernel
 * does ask. stat(2) always reaches the daemon and shows 0, because some programs read
 * no more than a nonzero size.
 *
 * One case is beyond the daemon's control. After an open with O_TRUNC, the kernel
 * sets the cached size to 0 until the next write, lookup or stat(2). Only a
 * different INIT reply would prevent that, but an upgrade requires both programs
 * to use the same reply.
 *
 * Thread: the loop. */
#ifndef FS_VFS_PAGES_H
#define FS_VFS_PAGES_H

#include "fs/vfs/handle.h"

/* Call this before the successful reply to c, which opens or creates a file. */
void pages_open(const struct call *c);
/* Register h, which was opened before an upgrade. The state of its page cache is
 * unknown, so splices from it fail. */
void pages_inherit(struct tree *t, struct handle *h);
void pages_close(struct tree *t, struct handle *h);

/* Return whether a READ fills the page cache. The kernel names a lock owner in
 * all other reads. */
static inline bool pages_are_wanted(const struct fuse_file_info *fi)
{
	return fi->lock_owner == 0;
}

enum pages_use {
	PAGES_USE_UNKNOWN,
	PAGES_SPLICED,
	PAGES_MAPPED
};

/* Return whether a request for pages of h must pass pages_admit(). */
bool pages_need_admission(const struct handle *h);
/* Return whether h is a stream, which can be neither spliced nor mapped. h must
 * satisfy pages_need_admission(). */
bool pages_is_stream(const struct handle *h);

/* Return whether the request for pages c may be served. */
bool pages_admit(const struct call *c, enum pages_use use);
/* Return whether contents of size bytes may be served as pages of h: the size
 * equals the cached one, or h is mapped. */
bool pages_can_serve_size(const struct handle *h, uint64_t size);

/* For files whose reads render the handle's text again. A reader may take pages
 * from the cache without a request, and then continue with read(2) at any offset.
 * It must get the same contents both ways.
 *
 * Call pages_record() before replying from the handle's text. pages_resume()
 * returns whether the read c must use the existing text. That is so if c begins
 * where the last reply ended (is_sequential), or if it may follow cached pages.
 * In the second case, the text is set to the contents of those pages. */
void pages_record(const struct call *c);
bool pages_resume(const struct call *c, bool is_sequential);

/* Call this when the kernel changes the cached size of ino by itself: for a write
 * that ends at the offset end, and with an end of 0 for an open with O_TRUNC. */
void pages_on_write(struct tree *t, fuse_ino_t ino, off_t end);

/* Use these instead of fuse_reply_entry() and fuse_reply_attr() for a file that
 * may be open; they return the same. is_seek: the request names an open file,
 * as that of lseek(2) does, which takes its result from the cache. */
int pages_reply_entry(fuse_req_t req, const struct fuse_entry_param *e);
int pages_reply_setattr(fuse_req_t req, fuse_ino_t ino, const struct stat *st);
int pages_reply_getattr(fuse_req_t req, fuse_ino_t ino, const struct stat *st,
			double timeout_s, bool is_seek);

#endif
