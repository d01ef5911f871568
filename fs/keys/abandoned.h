/* SPDX-License-Identifier: MIT */
/* Gives back the keys of this node whose workers show no sign of life. This
 * implements the policy `heartbeat` and --recover-after, and measures the idle time
 * for the policy `unattended`. Thread: the loop. */
#ifndef FS_KEYS_ABANDONED_H
#define FS_KEYS_ABANDONED_H

#include "fs/vfs/vfs.h"

/* Callbacks for the struct dir of owned/. */
void abandoned_init(struct tree *t);
void abandoned_finish(struct tree *t);
void abandoned_on_change(struct tree *t, const struct ring_change *change);
void abandoned_on_activity(struct tree *t, uint64_t id);
uint64_t abandoned_idle_ms(struct tree *t, const struct ring_key *key);
void abandoned_on_unlock(struct tree *t, const struct handle *h, uint64_t ino);
uint64_t abandoned_tick(struct tree *t, uint64_t now_ms);
bool abandoned_is_busy(const struct tree *t);

#endif
