/* SPDX-License-Identifier: MIT */
/* Puts a job back when the caller that removed its file creates that file again.
 *
 * This is the fallback for programs that replace.h does not recognize. Their unlink
 * has really ended the job, so it is submitted again from a copy, with its owner and
 * attributes. Its history is lost, and its dependents have seen it end. A create
 * in keys/ is a claim, on which its caller may rely; there the job comes back only if
 * the claim is refused.
 *
 * The caller is a thread and a user; outside our pid namespace, only a user. Whoever
 * could remove the job may also retry it. The copy is dropped when a newer key gets
 * its name. Thread: the loop. */
#ifndef FS_WORKAROUNDS_UNDO_H
#define FS_WORKAROUNDS_UNDO_H

#include "fs/vfs/vfs.h"

/* Copy the waiting or parked job that the unlink c is about to remove. The copy can
 * be used only after undo_confirm() has reported the success of c. */
void undo_prepare(const struct call *c);
void undo_confirm(const struct call *c);

/* If the create c follows such an unlink, put the job back with its old note and
 * return true. c then fails with refusal, or begins an edit if that is 0. */
bool undo_create(struct call *c, int refusal);

/* For struct dir. */
void undo_init(struct tree *t);
void undo_on_change(struct tree *t, const struct ring_change *change);
bool undo_is_busy(const struct tree *t);
void undo_save(struct tree *t, struct buf *out);
void undo_load(struct tree *t, struct bytes_in *in);
void undo_finish(struct tree *t);

#endif
