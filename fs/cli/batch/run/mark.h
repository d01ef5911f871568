/* SPDX-License-Identifier: MIT */
/* What `map` records in its queue; fs/cli/batch/README.md lists the values. */
#ifndef FS_CLI_BATCH_RUN_MARK_H
#define FS_CLI_BATCH_RUN_MARK_H

/* Set user.ring.batch of the queue at dir. Returns 0, -EBUSY (named.h), or a negative
 * errno for a temporary failure. Other errors are ignored, because a batch can run
 * without its marks, as it must in another user's queue. */
int mark_queue(const char *dir, const char *value);

/* Like mark_queue(), but returns every error, and is async-signal-safe. */
int mark_write(const char *dir, const char *value);

#endif
