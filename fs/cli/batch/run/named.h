/* SPDX-License-Identifier: MIT */
/* A queue that -Q names in a permanent cluster. Workers take any key of their queue, so
 * all runs of `map` that work on it at one time must have the same command. Each of them
 * reserves the queue for a digest of its command; see RING_MARK_RESERVE. */
#ifndef FS_CLI_BATCH_RUN_NAMED_H
#define FS_CLI_BATCH_RUN_NAMED_H

#include "fs/cli/batch/run/batch.h"

/* Create the queue of c unless it exists, so that it expires with its results. After an
 * error, cli_queue_open() reports the cause. */
void named_create(const struct cli *c);

/* Reserve the queue of c for the command of b, if b has one and the queue is named.
 * Returns 0, -EBUSY if it is reserved for another command, or another negative errno for
 * a temporary failure. Further calls have no effect.
 *
 * A thread renews the reservation. If another command has got the queue nevertheless, as
 * after a long suspension, that thread sends SIGTERM to this process. */
int named_reserve(const struct cli *c, const struct batch *b);

/* End the reservation, if there is one. This is async-signal-safe. */
void named_release(void);

#endif
