/* SPDX-License-Identifier: MIT */
/* The workers of `map`: a pool (work/pool.h) in a child process, so that neither
 * a slow reader of the results nor a slow input delays a command's supervision.
 * There is one in a process, and it does not outlive that. */
#ifndef FS_CLI_BATCH_POOL_CHILD_H
#define FS_CLI_BATCH_POOL_CHILD_H

#include "fs/cli/work/pool.h"

/* From now on TERM, INT, HUP and PIPE stop the commands, and end this process
 * when they have ended. */
void pool_child_catch_signals(void);

/* Start the child. Returns a descriptor that has POLLHUP when it has ended, or a
 * negative errno. */
int pool_child_start(struct cli *c, const struct pool *p);

/* Wait until the child has ended, if there is one, and close its descriptor.
 * Before that it gets signo, unless that is 0: SIGTERM lets its commands finish,
 * SIGQUIT stops them. Returns its exit status, as a shell gives it. */
int pool_child_end(int signo);

#endif
