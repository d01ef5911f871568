/* SPDX-License-Identifier: MIT */
/* Converts a state directory from the release before 1.0.0 (commit a6dedb8), in place.
 * The conversion blocks and forks, so the process must be single-threaded. */
#ifndef FS_DAEMON_STATE_MIGRATE_H
#define FS_DAEMON_STATE_MIGRATE_H

#include "ring/ring.h"

/* The subdirectory that keeps the original state, which the old program can
 * still use. */
#define STATE_ORIGINAL "before-migration"

struct state_migration {
	bool was_needed;
	/* An interrupted run had already converted the data, so the counts are 0. */
	bool was_resumed;
	size_t n_keys, n_members;
	bool has_lost_members; /* the old member list is damaged */
};

/* Convert the state in dir, or resume an interrupted conversion. After a
 * failure or crash, the state is either unchanged, or cannot be opened until
 * this function is called again.
 *
 * Returns 0, or a negative errno with errmsg: -EEXIST if STATE_ORIGINAL already exists,
 * -ELIBACC if liblmdb is missing, or an error of state_look() or convert_run(). */
int state_migrate(const char *dir, struct state_migration *out,
		  char errmsg[RING_ERRMSG_SIZE]);

#endif
