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
 * Some programs read only as many bytes as fstat(2) or lseek(2) reports. So if open files
 * have their own copies of the contents, those calls get a size that covers the copy.
 * stat(2) gets the current size; it is recognized by the lookup that precedes it.
 *
 * A writer can have another size than the readers, as after a deferred truncation. lseek(2)
 * gets it, and so does fstat(2) if nobody reads the old contents. While the inode is not open
 * for reading, only that size is cached, because the kernel derives offsets from it.
 *
 * A page fault has no fallback, and SIGBUS would kill the program. So a process
 * that has or may have mapped the file gets its pages in any case, and rule 3 does
 * not count them. Where splice(2) bypasses the cache (callers/mapping.h), every request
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

/* Start tracking the file that c opens or creates, and correct the size in the
 * kernel's cache. Call this just before the successful reply. */
void pages_open(const struct call *c);
/* Register h, which was opened before an upgrade. The state of its page cache is
 * unknown, so splices from it fail. */
void pages_inherit(struct tree *t, struct handle *h);
/* Call this when the text of h may have been replaced by newer contents. */
void pages_on_renewal(struct tree *t, const struct handle *h);
void pages_close(struct tree *t, struct handle *h);

/* Return whether a READ request fills the page cache, as for mmap(2) or splice(2).
 * Only those requests have no lock owner. */
static inline bool pages_is_cache_fill(const struct fuse_file_info *fi)
{
	return fi->lock_owner == 0;
}

enum pages_use {
	PAGES_USE_UNKNOWN,
	PAGES_SPLICED,
	PAGES_MAPPED
};

/* Return whether reads of h into the page cache must be checked with pages_admit().
 * Untracked and memory-mapped files need no check. */
bool pages_need_admission(const struct handle *h);
/* Return whether h is a stream, which can be neither spliced nor mapped. h must
 * satisfy pages_need_admission(). */
bool pages_is_stream(const struct handle *h);

/* Return whether c, a read into the page cache, may be served. If so, record that
 * the inode has cached pages. use says whether c comes from mmap(2) or
 * splice(2). */
bool pages_admit(const struct call *c, enum pages_use use);
/* Return whether contents of size bytes may be served as pages of h: the size
 * equals the cached one, or h is mapped. */
bool pages_can_serve_size(const struct handle *h, uint64_t size);

/* Keep a copy of the handle's text if c is a splice through the page cache. Files
 * that regenerate their text on each read call this before they reply. */
void pages_save_served(const struct call *c);
/* Return whether the read c continues an earlier one, so that the handle's text
 * must not be regenerated. That is so if c starts where the last reply ended
 * (is_sequential). It is also so if the reader may have got the preceding bytes
 * from the page cache; the text is then restored from the copy that pages_save_served()
 * made. */
bool pages_continue_read(const struct call *c, bool is_sequential);

/* Call this when the kernel changes the cached size of ino by itself: for a write
 * that ends at the offset end, and with an end of 0 for an open with O_TRUNC. */
void pages_on_write(struct tree *t, fuse_ino_t ino, off_t end);

/* Wrappers for fuse_reply_entry() and fuse_reply_attr() that keep the kernel's
 * cached size safe for current readers. Use them for any file that may be open. h is
 * NULL unless the GETATTR has a file handle, as for lseek(2), which uses the cached
 * size and not the reply. */
int pages_reply_entry(fuse_req_t req, const struct fuse_entry_param *e);
int pages_reply_setattr(fuse_req_t req, fuse_ino_t ino, const struct stat *st);
int pages_reply_getattr(fuse_req_t req, fuse_ino_t ino, const struct stat *st,
			double timeout_s, const struct handle *h);

#endif
