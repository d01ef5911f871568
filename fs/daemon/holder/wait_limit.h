/* SPDX-License-Identifier: MIT */
/* Decides from its path how long a call waits for the next daemon. */
#ifndef FS_DAEMON_HOLDER_WAIT_LIMIT_H
#define FS_DAEMON_HOLDER_WAIT_LIMIT_H

#include "fs/daemon/holder/locks.h"

enum wait_limit {
	/* The name tells whether this node is alive, or has a key that can be elsewhere. */
	WAIT_NEVER,
	/* A few seconds, because the daemon may have stopped for good. */
	WAIT_BRIEFLY,
	/* While the next daemon may still keep the locked keys. */
	WAIT_FOR_LEASE,
};

/* dir is relative to the mount's root, and ends with a slash unless it is empty. It is NULL for
 * the directories that the journal does not have, such as that of an attempt. */
enum wait_limit wait_limit_of(const struct held_locks *locks, const char *dir,
			      const char *name);

/* Return whether name is the file of a key that the next daemon may keep. */
bool wait_names_kept_key(const struct held_locks *locks, const char *dir,
			 const char *name);

/* Return whether such a file can be below the directory name in dir. */
bool wait_leads_to_kept_keys(const char *dir, const char *name);

/* Return whether the directory with this name says that the node is alive. */
bool wait_tells_liveness(const char *name);

#endif
