/* SPDX-License-Identifier: MIT */
/* Announces the keys that already wait when the recover/ of a queue is first looked up.
 * vfs/watchers.h does that for the top level.
 *
 * A directory cannot be watched before that lookup, so these keys have raised no
 * event. inotify_add_watch(2) sends the daemon nothing else, so the events follow the
 * lookup after a short delay. A listing cancels them: a script that lists the
 * directory would otherwise run each key twice.
 *
 * Thread: the loop. */
#ifndef FS_KEYS_BACKLOG_H
#define FS_KEYS_BACKLOG_H

#include "fs/vfs/vfs.h"

/* Call this when a process lists the recover/ of queue. */
void backlog_cancel(struct tree *t, uint32_t queue);

/* Callbacks for the struct dir of recover/. */
void backlog_on_first_lookup(struct tree *t, uint32_t queue);
void backlog_on_change(struct tree *t, const struct ring_change *change);
uint64_t backlog_tick(struct tree *t, uint64_t now_ms);
bool backlog_is_busy(const struct tree *t);
void backlog_finish(struct tree *t);

#endif
