/* SPDX-License-Identifier: MIT */
/* Converts the state directory of a node of release a6dedb8, in place. Thread:
 * the only one; blocks. */
#ifndef FS_DAEMON_STATE_MIGRATE_H
#define FS_DAEMON_STATE_MIGRATE_H

#include "ring/ring.h"

/* The subdirectory that keeps the original state, which the old program can
 * still use. */
#define STATE_ORIGINAL "before-migration"

struct state_migration {
	bool was_needed;
	bool was_resumed; /* converted by an earlier run; no counts */
	size_t n_keys, n_members;
	bool has_lost_members; /* their file is damaged */
};

/* Convert the state in dir, or resume an interrupted conversion. After a
 * failure or crash, the state is either unchanged, or cannot be opened until
 * this function is called again.
 *
 * 0; else errmsg is filled: as state_look(); -EEXIST: STATE_ORIGINAL is in the
 * way; -ELIBACC: liblmdb is missing. */
int state_migrate(const char *dir, struct state_migration *out,
		  char errmsg[RING_ERRMSG_SIZE]);

#endif
