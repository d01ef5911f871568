/* SPDX-License-Identifier: MIT */
/* The owner, group and mode of a queue. Only a private queue stores them, so a request
 * for protection makes the queue private. Thread: the loop. */
#ifndef FS_KEYS_QUEUE_ACCESS_H
#define FS_KEYS_QUEUE_ACCESS_H

#include "fs/vfs/vfs.h"

/* Return whether c, a mkdir(2), asks for a private queue. */
bool queue_access_is_private(const struct call *c);

/* Handle chmod(2) and chown(2) of the queue c->queue. */
void queue_access_change(struct call *c, const struct stat *st, int to_set);

#endif
