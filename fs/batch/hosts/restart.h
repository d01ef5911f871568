/* SPDX-License-Identifier: MIT */
/* Checks whether a running node of `up` needs a restart, and would survive it.
 *
 * An upgrade normally makes this check, but a daemon whose program was deleted
 * refuses before it gets that far. The daemon has locked its databases, so this
 * module examines a temporary copy of the state, in DIR/state.check. */
#ifndef FS_BATCH_HOSTS_RESTART_H
#define FS_BATCH_HOSTS_RESTART_H

#include <jansson.h>
#include <stdbool.h>
#include <sys/types.h>

#include "ring/ring.h" /* RING_ERRMSG_SIZE */

/* Return whether the next start would find everything that the node in dir has in
 * memory. If not, or if that is unknown, errmsg has the reason. status is the
 * daemon's status/json, or NULL. The caller must hold the lock DIR/starting. */
bool restart_is_safe(const char *dir, const json_t *status,
		     char errmsg[RING_ERRMSG_SIZE]);

/* Return whether the daemon pid is known to have a program at the path by which it was
 * started. It can then be upgraded without a restart. */
bool restart_has_program(const char *dir, const json_t *status, pid_t pid);

#endif
