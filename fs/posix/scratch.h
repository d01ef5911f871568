/* SPDX-License-Identifier: MIT */
/* Scratch files: names with a leading dot, in every writable directory but model/.
 *
 * rsync, editors and shells make such files next to the file that they are
 * about to replace. They exist only in the memory of this node, are not shown
 * to others, and vanish with the daemon. Only a rename turns one into a key.
 * Mode, owner and times are stored, because the programs check
 * them.
 *
 * In the directory of an attempt, every name but the key's is a scratch file.
 * These files end with the attempt, and have limits of their own.
 *
 * Any user who may write to a directory can make them, so their number and size
 * are limited, per user and in total. Thread: the loop. */
#ifndef FS_POSIX_SCRATCH_H
#define FS_POSIX_SCRATCH_H

#include "fs/vfs/vfs.h"

/* Return whether name in at is that of a scratch file. at may be any node. */
bool scratch_is_name(struct tree *t, const struct node *at, const char *name);

/* Find the id of name in at. 0 or -ENOENT. */
int scratch_lookup(struct tree *t, const struct node *at, const char *name,
		   uint64_t *id);

/* Append the ids of all scratch files in at to ids, an array of *n that may
 * move. */
void scratch_list(struct tree *t, const struct node *at, uint64_t **ids,
		  size_t *n);

/* Return the name of id, borrowed until the next turn of the loop, or NULL. */
const char *scratch_name_of(struct tree *t, uint64_t id);

/* Make c->name in c->dir. Ends with call_reply(): 0, -ENOSPC, -ENOENT or -EPERM. */
void scratch_create(struct call *c);

/* Remove c->name. Replies: 0; ENOENT; EPERM: it belongs to another user. */
void scratch_unlink(struct call *c);

/* Rename c->name to name in to: to another scratch file, or to something that
 * receives its contents. Errors as above, and those of the receiver. */
void scratch_rename(struct call *c, const struct node *to, const char *name);

/* Remove the files of the attempt with this token. */
void scratch_end_attempt(struct tree *t, uint64_t token);

/* In the table only for the node ids of scratch files; not shown. */
extern const struct dir dir_scratch;

#endif
