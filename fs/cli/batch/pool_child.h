/* SPDX-License-Identifier: MIT */
/* The workers of `map`: a pool (work/pool.h) in a child process, so that neither
 * a slow reader of the results nor a slow input delays a command's supervision.
 * There is one in a process, and it does not outlive that. */
#ifndef FS_CLI_BATCH_POOL_CHILD_H
#define FS_CLI_BATCH_POOL_CHILD_H

#include "fs/cli/work/pool.h"

/* From now on TERM, INT, HUP and PIPE stop the commands, and end this process
 * when they have ended. But for PIPE, it says how many items are left in the queue
 * of c, which pool_child_set_left() has said last. It also counts the old results
 * that no message has counted yet. */
void pool_child_catch_signals(const struct cli *c);
void pool_child_set_left(size_t n);
void pool_child_set_old(size_t n);

/* Start the child. Returns a descriptor that has POLLHUP when it has ended, or a
 * negative errno. */
int pool_child_start(struct cli *c, const struct pool *p);

/* Wait until the child has ended, if there is one, and close its descriptor.
 * Before that it gets signo, unless that is 0: SIGTERM lets its commands finish,
 * SIGQUIT stops them. Returns its exit status, as a shell gives it. */
int pool_child_end(int signo);

#endif
