/* SPDX-License-Identifier: MIT */
/* Keeps a job alive while a tool overwrites its file.
 *
 * mv(1) from another filesystem, install(1), `cp -f` and vim(1) remove the old file and
 * then create the new one. Removing a key ends it at once: its dependents fail, and
 * `wait` returns. undo.h cannot repair that, and the create may never come. The request
 * is the same as that of rm(1), so the decision depends on the calling program:
 *
 *   cp, install   only remove a file to replace it, as do tar -x, unzip and cpio.
 *   mv            also removes its sources, but has opened those before.
 *
 * Such an unlink changes nothing in the ring. It hides the name from its caller,
 * whose create then begins an edit of the same key (edit.h). Where the note cannot
 * be changed, the unlink fails instead.
 *
 * vim also deletes files on request, so its unlink never just hides the name. If it is
 * part of a save (vim.h), it fails, and vim goes on to write the file in place.
 *
 * Thread: the loop. */
#ifndef FS_WORKAROUNDS_REPLACE_H
#define FS_WORKAROUNDS_REPLACE_H

#include "fs/workarounds/workarounds.h"

/* Record that the caller of c tries to open the key c->id. */
void replace_on_open(const struct call *c);

/* Return whether the open c is vim saving a job without removing it first. The name
 * is then hidden as after an unlink, so ESTALE turns the open into a create. */
bool replace_in_place(const struct call *c);

/* Handle an UNLINK or CREATE that is part of overwriting a job's file. Each function
 * returns true if it has taken over c, and false if c needs the normal handling. */
bool replace_unlink(struct call *c);
bool replace_create(struct call *c);

/* Return whether c creates the file with which vim tests that a directory is writable. */
bool replace_is_vim_probe(const struct call *c);

/* After a refused rename, shutil.move() copies the file and removes the source.
 * If source and destination are the same key, that would destroy the key.
 * replace_on_refused_move() records the refused rename c. replace_is_self_copy()
 * returns whether c, which opens key for writing, is the copy that follows. key
 * may be NULL. */
void replace_on_refused_move(const struct call *c);
bool replace_is_self_copy(const struct call *c, const struct ring_key *key);

/* Return whether the thread tid must be identified before its request r. */
bool replace_needs_program(struct tree *t, const struct request *r, pid_t tid);

/* Record that the thread tid has called access(2), with which vim begins a load or a
 * save. */
void replace_on_access(struct tree *t, const struct request *r, pid_t tid);

/* Return whether ino is hidden from the thread tid, because replace_unlink() or
 * replace_in_place() has made it appear removed. */
bool replace_hides(struct tree *t, fuse_ino_t ino, pid_t tid);

#endif
