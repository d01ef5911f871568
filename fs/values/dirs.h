/* SPDX-License-Identifier: MIT */
/* model/ and events/, for the daemon. Thread: the loop. */
#ifndef FS_VALUES_DIRS_H
#define FS_VALUES_DIRS_H

#include "fs/vfs/tree.h"
#include "gossip/gossip.h"

extern const struct dir dir_model, dir_events;

/* Gossip callbacks: a value has changed, a topic has changed, or all writes up to
 * ticket are on disk (or have failed, if rc is not 0). */
void tree_on_value(struct tree *t, const char *name);
void tree_on_topic(struct tree *t, const char *topic, enum gossip_topic news);
void tree_on_kept(struct tree *t, uint64_t ticket, int rc);

#endif
