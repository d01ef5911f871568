/* SPDX-License-Identifier: MIT */
/* The locks whose keys a next daemon may keep (fs/keys/kept_locks.h), as the holder knows
 * them from the journal. */
#ifndef FS_DAEMON_HOLDER_LOCKS_H
#define FS_DAEMON_HOLDER_LOCKS_H

#include "fs/vfs/journal.h"

struct held_locks {
	struct held_lock *by_handle, *by_name;
};

void held_locks_init(struct held_locks *all, struct bytes_in records);
void held_locks_finish(struct held_locks *all);

/* Return whether the top-level key of this name has such a lock. */
bool held_locks_has(const struct held_locks *all, const char *name);
/* Record in j that the file with this handle was closed, if it had a lock. */
void held_locks_release(const struct held_locks *all, uint64_t handle,
			struct journal *j);

#endif
