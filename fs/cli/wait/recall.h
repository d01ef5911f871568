/* SPDX-License-Identifier: MIT */
/* Gives `wait` the results of keys that had ended before it began, from the daemon's
 * record of ended keys. Only a key's newest end counts, and only if no gap follows it,
 * because a later key of that name may have ended in the gap. */
#ifndef FS_CLI_WAIT_RECALL_H
#define FS_CLI_WAIT_RECALL_H

#include "fs/cli/wait/tracker.h"

/* Wait until each task's key is either known to exist, or was looked up in the record.
 * Returns false at end_ms, or after a fatal error. */
bool recall_missing_keys(struct tracker *t, uint64_t end_ms);

/* Look in the record for keys of the queue that were discarded since the wall_us() time
 * since_us, and tell t->outcomes. Returns 0 or a negative errno. */
int recall_discards(struct tracker *t, uint64_t since_us, uint64_t end_ms);

#endif
