/* SPDX-License-Identifier: MIT */
/* Identifies the job whose note is being replaced. */
#ifndef FS_WORKAROUNDS_TARGET_H
#define FS_WORKAROUNDS_TARGET_H

#include "fs/vfs/vfs.h"

/* The state of a key when a program began to overwrite its file. Closing the edit fails
 * with ESTALE if the key has since been taken, retried, submitted again or removed. */
struct edit_target {
	uint64_t id, token, n_submissions;
	fuse_ino_t ino; /* the inode of the file that is replaced */
	uint32_t queue;
	bool is_running;
	char name[RING_NAME_MAX + 1];
};

struct edit_target edit_target_of(const struct dir *dir,
				  const struct ring_key *key);
void edit_target_save(const struct edit_target *target, struct buf *out);
void edit_target_load(struct edit_target *target, struct bytes_in *in);

#endif
