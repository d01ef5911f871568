/* SPDX-License-Identifier: MIT */
/* Restores a job when the caller that removed its file creates that file again.
 *
 * This is the fallback for programs that replace.h does not recognize. Their unlink
 * has really ended the job, so it is submitted again from a copy, with its owner and
 * attributes. Its history is lost, and its dependents have seen it end. A create
 * in keys/ or owned/ is a claim, on which its caller may rely; there the job comes back
 * only if the claim is refused.
 *
 * The unlink and the create must have the same thread id and user id. Outside our pid
 * namespace, only the user id can be compared. This grants no new right, because a user
 * who may remove a job may also retry it. The copy is dropped when a newer key gets its
 * name. Thread: the loop. */
#ifndef FS_WORKAROUNDS_UNDO_H
#define FS_WORKAROUNDS_UNDO_H

#include "fs/vfs/vfs.h"

/* Copy the job that the unlink c is about to remove. The copy can be used only after
 * undo_confirm() has reported the success of c. */
void undo_prepare(const struct call *c);
void undo_confirm(const struct call *c);

/* Return whether c creates a file, or renames one, in the place of a job that its caller
 * has just removed. */
bool undo_follows_unlink(const struct call *c);

/* If the caller of the create c has just removed a job of that name, restore the job
 * with its old note and return true. c then fails with the negative errno refusal, or
 * begins an edit (edit.h) if refusal is 0. */
bool undo_create(struct call *c, int refusal);

/* These implement the callbacks of the same names in struct dir (vfs/dir.h). */
void undo_init(struct tree *t);
void undo_on_change(struct tree *t, const struct ring_change *change);
bool undo_is_busy(const struct tree *t);
void undo_save(struct tree *t, struct buf *out);
void undo_load(struct tree *t, struct bytes_in *in);
void undo_finish(struct tree *t);

#endif
