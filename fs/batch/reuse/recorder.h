/* SPDX-License-Identifier: MIT */
/* Makes the workers of `map` store two things with each result: the fingerprint
 * of the item's files, and the set of shared files that have changed. Because
 * the workers do this, it also happens while no `map` collects the results. */
#ifndef FS_BATCH_REUSE_RECORDER_H
#define FS_BATCH_REUSE_RECORDER_H

#include "fs/batch/reuse/fingerprint.h"
#include "fs/batch/reuse/paths.h"
#include "fs/cli/work/pool.h"

/* Set the hooks of pool. paths is borrowed until the process exits. */
void recorder_attach(struct pool *pool, const struct paths *paths);

/* Return the encoded fingerprint of this node's copies of the item's files, to
 * be stored when the item is submitted or retried; free() releases it. Returns
 * NULL if paths is NULL, or the item has no files on this node. `earlier` is
 * the fingerprint of the item's last run, or NULL. */
char *recorder_submit_fingerprint(const struct paths *paths, const char *item,
				  const struct fingerprint *earlier);

/* Decode the line `fingerprint` in facts, the attributes of a key or a queue. */
void recorder_parse_fingerprint(const char *facts, struct fingerprint *out);

#endif
