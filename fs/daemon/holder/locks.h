/* SPDX-License-Identifier: MIT */
/* The locks whose keys a next daemon may keep (fs/keys/kept_locks.h), as the holder knows
 * them from the journal. */
#ifndef FS_DAEMON_HOLDER_LOCKS_H
#define FS_DAEMON_HOLDER_LOCKS_H

#include "fs/vfs/journal.h"

struct held_locks {
	struct held_lock *by_handle, *by_name;
	size_t n_open;
};

void held_locks_init(struct held_locks *all, struct bytes_in records);
void held_locks_finish(struct held_locks *all);

/* Return whether the top-level key of this name has such a lock. */
bool held_locks_has(const struct held_locks *all, const char *name);
/* The same for a lock that has not been released since; by the key's name, by the first token of
 * its attempt, or for any key. */
bool held_locks_keeps(const struct held_locks *all, const char *name);
bool held_locks_keeps_attempt(const struct held_locks *all, uint64_t token);
bool held_locks_keeps_any(const struct held_locks *all);
/* Record in j that the file with this handle was closed or unlocked, if it had a lock. */
void held_locks_release(struct held_locks *all, uint64_t handle,
			struct journal *j);

#endif
