/* SPDX-License-Identifier: MIT */
/* The caller's record of obsolete runs that it could not delete from their hosts.
 * Those hosts still form a majority, and may be the only ones that answer the next
 * `map`, which would then reuse their results.
 *
 * A tombstone is the symbolic link $XDG_STATE_HOME/ringfs-map/BATCH.RING. Its target
 * is "discarded" or "delivered". It expires after 30 days, long after the results. */
#ifndef FS_CLI_BATCH_TOMBSTONE_H
#define FS_CLI_BATCH_TOMBSTONE_H

#include "fs/cli/ssh/fleet.h"

/* For struct fleet_batch. A write that fails prints a warning. */
void tombstone_write(const struct fleet *f, const char *ring);
enum tombstone tombstone_read(const struct fleet *f, const char *ring);

#endif
