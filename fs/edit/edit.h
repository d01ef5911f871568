/* SPDX-License-Identifier: MIT */
/* An edit is an open file whose contents replace the note of an existing key when
 * it is closed. That is one commit, so a worker never gets a partial note. If a write
 * was refused or the writer was killed, the key keeps its note. Thread: the loop. */
#ifndef FS_EDIT_EDIT_H
#define FS_EDIT_EDIT_H

#include "fs/vfs/vfs.h"

/* The key as the writer saw it. The close fails with ESTALE if it has since been
 * taken, retried, submitted again or removed. */
struct edit_target {
	uint64_t id, token, n_submissions;
	fuse_ino_t ino; /* of the file that is replaced */
	uint32_t queue;
	bool is_running;
	char name[RING_NAME_MAX + 1];
};

struct edit_target edit_target_of(const struct dir *dir,
				  const struct ring_key *key);
void edit_target_save(const struct edit_target *target, struct buf *out);
void edit_target_load(struct edit_target *target, struct bytes_in *in);

/* Answer the create c with an edit of target, which is copied. */
void edit_create(struct call *c, const struct edit_target *target);

/* Not shown; it only provides the node ids of edits. */
extern const struct dir dir_edit;

#endif
