/* SPDX-License-Identifier: MIT */
/* The caller's record of obsolete runs that it could not delete from their hosts.
 * Those hosts still form a majority, and may be the only ones that answer the next
 * `map`, which would then reuse their results.
 *
 * The records are symbolic links in $XDG_STATE_HOME/ringfs-map. They expire after 30
 * days, long after the results.
 *
 *   BATCH.RING -> discarded, or delivered
 *   BATCH@HOST -> RING   HOST was absent when the batch started over in RING
 *
 * The second kind covers a run whose ring ID is unknown, because none of its
 * hosts answered. The record is removed when HOST answers. If HOST then has the
 * batch in another ring, that ring is marked as discarded. */
#ifndef FS_BATCH_HOSTS_TOMBSTONE_H
#define FS_BATCH_HOSTS_TOMBSTONE_H

#include "fs/batch/hosts/fleet.h"

/* Store f->plan.record, for ACT_RECORD. Prints a warning if that fails. */
void tombstone_write(const struct fleet *f);
/* Look up the tombstones for the rings in a host's first report, and set them
 * in r. */
void tombstone_read(const struct fleet *f, const char *host, struct report *r);

#endif
