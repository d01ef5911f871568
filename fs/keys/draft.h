/* SPDX-License-Identifier: MIT */
/* Files in the submit/ of a queue, while they are open. Thread: the loop. */
#ifndef FS_KEYS_DRAFT_H
#define FS_KEYS_DRAFT_H

#include "fs/vfs/vfs.h"

/* Return whether the create c would replace the note of a key that is parked as
 * incomplete. That needs a draft even at the top level, because the producer may read
 * the old note after the create. */
bool draft_replaces_note(const struct call *c);

/* Callbacks for the struct dir of submit/. Unless it expects a refusal, draft_create()
 * replies without a commit. */
void draft_create(struct call *c);
fuse_ino_t draft_lookup(struct tree *t, const struct node *at, const char *name,
			pid_t tid);

/* Return whether queue has the policy `again`, which allows resubmitting an
 * existing key. Lookups in its submit/ then hide existing names, so that each
 * writer creates a separate file. */
bool draft_may_repeat(const struct tree *t, uint32_t queue);

#endif
