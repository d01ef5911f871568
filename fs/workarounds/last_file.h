/* SPDX-License-Identifier: MIT */
/* Keeps a record of the last file that a thread has created in a directory of keys.
 *
 * install(1) and Python's shutil set times and mode by path after they have closed the
 * file. The record permits those calls. By then a worker may have finished the key, and
 * with the policy `again` submit/ has no names at all. So in submit/, that thread alone
 * finds a stub, an empty file, under the name.
 *
 * Callers outside our pid namespace cannot be told apart. They share one record for
 * each name, and get no stub.
 *
 * A record is dropped when the thread sets the mode, which these programs do last, or
 * after 10 seconds.
 *
 * A producer may also set the times to learn whether the name exists, and create an
 * empty file if that fails. If we allowed that call, the producer would not create the
 * file, and its submission would be lost. So after the close of a file that was never
 * written, only a recognized copy (probes.h) may set the times.
 *
 * The cp of uutils uses another order. It creates the file without group or other
 * permissions, sets the mode, and then calls stat(2) and open(2) to set the owner and
 * times. After it has set the mode, such a thread is called "finishing": it keeps its
 * record, and may stat and open its stub. Thread: the loop. */
#ifndef FS_WORKAROUNDS_LAST_FILE_H
#define FS_WORKAROUNDS_LAST_FILE_H

#include "fs/workarounds/workarounds.h"

/* Record that the calling thread has created c->name. This replaces the thread's
 * previous record. */
void last_file_record(const struct call *c);
void last_file_forget(struct tree *t, pid_t tid);

/* Record whether c->handle, a file in submit/, was written before this close. The
 * closing thread need not be the one that created the file. */
void last_file_on_close(const struct call *c, bool is_written);

/* Drop the caller's record, because it has tried to create the existing key c->id. */
void last_file_on_duplicate(const struct call *c);

/* Return whether the caller's record allows it to set the attributes to_set of key, or
 * of its stub if key is NULL. Also updates the record. Setting the current time is
 * never allowed: touch(1) would succeed, and its user would believe that it had created
 * the key. */
bool last_file_allows(const struct call *c, const struct ring_key *key,
		      const struct stat *st, int to_set);

/* Return whether ino, a submitted key or a stub, is hidden from tid. A thread that is
 * finishing sees the stub instead of the key, which a worker may end at any moment.
 * Other threads see only the key. */
bool last_file_hides(struct tree *t, fuse_ino_t ino, pid_t tid);

/* Return whether the open c only serves to set attributes of the file that its
 * caller is finishing. */
bool last_file_may_open(const struct call *c);

/* Return the FUSE node id of the stub that the thread tid sees under name, or 0 if it
 * sees none. is_shown tells whether the name exists for other threads. */
fuse_ino_t last_file_lookup(struct tree *t, const struct node *at,
			    const char *name, pid_t tid, bool is_shown);

/* See workarounds_is_attr_lookup(). */
bool last_file_is_attr_lookup(struct tree *t, const struct node *at,
			      const char *name, pid_t tid);

/* Return whether the thread tid must be identified before its request r. */
bool last_file_needs_program(struct tree *t, const struct request *r,
			     pid_t tid);

/* Save and load all records in an upgrade, and free them at shutdown. */
void last_file_save(struct tree *t, struct buf *out);
void last_file_load(struct tree *t, struct bytes_in *in);
void last_file_finish(struct tree *t);

#endif
