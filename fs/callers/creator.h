/* SPDX-License-Identifier: MIT */
/* Lets the thread that has created a key's file set its mode and times after the close, as
 * install(1) and Python's shutil do.
 *
 * Some libraries "touch" a file by setting its times, and create it only if that fails. Such
 * a call must fail, or its job would be lost. A copy sets the time of its source, so only a
 * time that precedes the create is accepted.
 *
 * Threads outside our pid namespace are distinguished only by their user. Thread: the loop. */
#ifndef FS_CALLERS_CREATOR_H
#define FS_CALLERS_CREATOR_H

#include "fs/vfs/vfs.h"

/* Record that the caller of c has created the file ino. All files of a key share the node
 * id that creator_key_ino() returns. The record lasts for CREATED_ENTRY_S. */
void creator_add(const struct call *c, fuse_ino_t ino);
fuse_ino_t creator_key_ino(uint64_t id);

/* Give the creator of ino, if it has one, the same rights to new_ino. */
void creator_copy(struct tree *t, fuse_ino_t ino, fuse_ino_t new_ino);

/* Call this when req opens ino for writing, which in submit/ is a second submission. If its
 * caller counts as the creator, its rights end: touch(1) would set the times, and succeed. */
void creator_on_reopen(fuse_req_t req, fuse_ino_t ino);

enum creator_right {
	CREATOR_REFUSED,
	/* The new time is the whole second of the create. BusyBox sets that for a copy, but so
	 * does a "touch" like `utime time, time`. It is harmless while the key exists. */
	CREATOR_IF_KEY_EXISTS,
	CREATOR_ALLOWED,
};

/* Return whether the caller of req has created ino, and may make this change. */
enum creator_right creator_may_set(fuse_req_t req, fuse_ino_t ino,
				   const struct stat *st, int to_set);

/* Callbacks for the struct dir of submit/. */
void creator_save(struct tree *t, struct buf *out);
void creator_load(struct tree *t, struct bytes_in *in);
void creator_finish(struct tree *t);

#endif
