/* SPDX-License-Identifier: MIT */
/* Reminders: announces keys in recover/ again, for scripts that react to events and
 * never list the directory. A key gets one reminder after a refused take, and with
 * --remind it gets them for as long as it waits. schedule.h decides when.
 *
 * Thread: the loop. */
#ifndef FS_KEYS_REMIND_H
#define FS_KEYS_REMIND_H

#include "fs/vfs/vfs.h"

/* Schedule another inotify event for the key id if taking it failed with a
 * temporary error. rc is the result of the take. */
void remind_on_take(struct tree *t, uint64_t id, int rc);

/* With --remind, schedule reminders for the keys in the recover/ of queue. Call
 * this when the kernel first looks up that directory. */
void remind_add_queue(struct tree *t, uint32_t queue);

/* Callbacks for the struct dir of recover/. */
void remind_init(struct tree *t);
void remind_finish(struct tree *t);
void remind_on_change(struct tree *t, const struct ring_change *change);
uint64_t remind_tick(struct tree *t, uint64_t now_ms);
void remind_save(struct tree *t, struct buf *out);
void remind_load(struct tree *t, struct bytes_in *in);

#endif
