/* SPDX-License-Identifier: MIT */
/* Files in submit/, while they are open for writing. Thread: the loop. */
#ifndef FS_KEYS_DRAFT_H
#define FS_KEYS_DRAFT_H

#include "fs/vfs/vfs.h"

/* Callbacks for the struct dir of submit/. In a queue, draft_create() replies without
 * a commit, unless it expects a refusal. */
void draft_create(struct call *c);
fuse_ino_t draft_lookup(struct tree *t, const struct node *at, const char *name,
			pid_t tid);

/* Return whether queue has the policy `again`, which allows resubmitting an
 * existing key. Lookups in its submit/ then hide existing names, so that each
 * writer creates a separate file. */
bool draft_may_repeat(const struct tree *t, uint32_t queue);

/* The callback of submit/. 2.1.0 can hand over a draft that was opened under its predecessor,
 * and has the node id of its key. Lead that node id to the draft. */
void draft_redirect(const struct tree *t, struct node *n);

#endif
