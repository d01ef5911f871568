/* SPDX-License-Identifier: MIT */
/* Tells whether only one item names a path such as {id}.out, which is derived from
 * a part of the item. The command line alone does not show that. Pure. */
#ifndef FS_BATCH_REUSE_OWNERS_H
#define FS_BATCH_REUSE_OWNERS_H

#include "fs/batch/reuse/paths.h"

#define OWNERS_MAX 1000000 /* paths; further ones count as shared */

/* A zeroed table is empty. */
struct owners {
	void *tree; /* for tsearch(3) */
	size_t n;
};

/* Add the paths of an item, once. */
void owners_add(struct owners *o, const struct paths *p, const char *item);

/* Return whether exactly one of the added items names path. */
bool owners_has_one(const struct owners *o, const char *path);

void owners_finish(struct owners *o);

#endif
