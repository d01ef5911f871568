/* SPDX-License-Identifier: MIT */
/* Keeps a record of the last file that a thread has created in a directory of keys.
 *
 * install(1) and Python's shutil set times and mode by path after they have closed
 * the file. The record entitles them to that. By then a worker may have finished the
 * key, and with the policy `again` submit/ has no names at all. So in submit/, that
 * thread alone finds a stub, an empty file, under the name.
 *
 * Callers outside our pid namespace cannot be told apart. They share one record for
 * each name, and get no stub.
 *
 * A record ends with the change of mode, which these programs make last, or after
 * 10 seconds.
 *
 * A producer may also set the times to learn whether the name exists, and create an
 * empty file if that fails. Success would lose its submission. So after the close of a
 * file that was never written, only a recognized copy (probes.h) may set the times.
 *
 * A copy may also be created private, get its mode first, and then be examined and
 * opened to get its owner and times, as by the cp of uutils. Such a thread is
 * "finishing" after the change of mode: it keeps its record, and its stub
 * can be examined and opened. Thread: the loop. */
#ifndef FS_WORKAROUNDS_LAST_FILE_H
#define FS_WORKAROUNDS_LAST_FILE_H

#include "fs/workarounds/workarounds.h"

/* The caller of c has created c->name. This replaces its previous record. */
void last_file_record(const struct call *c);
void last_file_forget(struct tree *t, pid_t tid);

/* Some thread closes c->handle, a file in submit/. */
void last_file_on_close(const struct call *c, bool is_written);

/* The caller of c has tried to create the existing key c->id: end its record. */
void last_file_on_duplicate(const struct call *c);

/* Return whether the caller's record allows it to set to_set on key, or on its
 * stub if key is NULL. Setting the current time is never allowed: that is a
 * touch, whose success would mean that it has created the key. */
bool last_file_allows(const struct call *c, const struct ring_key *key,
		      const struct stat *st, int to_set);

/* Return whether ino, a submitted key or a stub, is hidden from tid. A thread that is
 * finishing sees the stub instead of the key, which a worker may end at any moment.
 * Other threads see only the key. */
bool last_file_hides(struct tree *t, fuse_ino_t ino, pid_t tid);

/* Return whether the open c only serves to set attributes of the file that its
 * caller is finishing. */
bool last_file_may_open(const struct call *c);

/* Return the node id of the stub that tid finds under name, or 0. is_shown:
 * other threads find the name. */
fuse_ino_t last_file_lookup(struct tree *t, const struct node *at,
			    const char *name, pid_t tid, bool is_shown);

/* Return whether the thread tid must be identified before its request r. */
bool last_file_needs_program(struct tree *t, const struct request *r,
			     pid_t tid);

/* For upgrades, and the end of the tree. */
void last_file_save(struct tree *t, struct buf *out);
void last_file_load(struct tree *t, struct bytes_in *in);
void last_file_finish(struct tree *t);

#endif
