/* SPDX-License-Identifier: MIT */
/* Recreates the workers whose keys were retaken after a restart (kept_locks.h).
 * Thread: the loop. */
#ifndef FS_KEYS_RESTORE_H
#define FS_KEYS_RESTORE_H

#include "ring/retake.h"

struct tree;

/* Recreate the open file that had this lock under the previous daemon, if its key was
 * retaken. Returns whether it was. The file can only be unlocked and closed. */
bool restore_worker(struct tree *t, const struct ring_locked_key *locked);

#endif
