/* SPDX-License-Identifier: MIT */
/* Runs the worker pool of `map` (work/pool.h) in a child process, so that slow
 * input or output cannot delay the supervision of commands. A process has at
 * most one such child, which does not outlive it. */
#ifndef FS_CLI_BATCH_RUN_POOL_CHILD_H
#define FS_CLI_BATCH_RUN_POOL_CHILD_H

#include "fs/cli/work/pool.h"

/* Make SIGTERM, SIGINT, SIGHUP and SIGPIPE stop the commands and then end this
 * process. */
void pool_child_catch_signals(void);

/* Set what such a signal does last: it prints the advice, except after SIGPIPE. */
void pool_child_set_advice(const char *advice);

/* Let such a signal also deal with the queue that this run has created for itself. It
 * removes the queue if is_unused, and then prints nothing. After SIGPIPE, nobody wants
 * the results, so it lets the daemon evict them. dir is borrowed. */
void pool_child_set_queue(const char *dir, bool is_unused);

/* Start the child. Returns a descriptor that has POLLHUP when it has ended, or a
 * negative errno. */
int pool_child_start(struct cli *c, const struct pool *p);

/* Send signo to the child unless it is 0, wait for the child,
 * and close its descriptor. SIGTERM lets the commands finish, and SIGQUIT stops
 * them. Returns the exit status as a shell reports it. May be called without a
 * child. */
int pool_child_end(int signo);

#endif
