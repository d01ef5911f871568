/* SPDX-License-Identifier: MIT */
/* Tracks whether one item or several name a path. The command line alone does
 * not show that for a path such as {id}.out, which uses only a part of the
 * item. No I/O. */
#ifndef FS_BATCH_REUSE_OWNERS_H
#define FS_BATCH_REUSE_OWNERS_H

#include "fs/batch/reuse/paths.h"

/* Maximum number of paths. Further paths count as named by several items. */
#define OWNERS_MAX 1000000

/* A zeroed table is empty. */
struct owners {
	void *tree; /* for tsearch(3) */
	size_t n;
};

/* Add the paths that item names. Call this only once for each item. */
void owners_add(struct owners *o, const struct paths *p, const char *item);

/* Return whether exactly one of the added items names path. */
bool owners_is_named_once(const struct owners *o, const char *path);

void owners_finish(struct owners *o);

#endif
