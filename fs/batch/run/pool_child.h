/* SPDX-License-Identifier: MIT */
/* Runs the worker pool of `map` (work/pool.h) in a child process, so that slow
 * input or output cannot delay the supervision of commands. A process has at
 * most one such child, which does not outlive it. */
#ifndef FS_BATCH_RUN_POOL_CHILD_H
#define FS_BATCH_RUN_POOL_CHILD_H

#include "fs/cli/work/pool.h"

/* Make SIGTERM, SIGINT, SIGHUP and SIGPIPE stop the commands and then end this
 * process. Except after SIGPIPE, a message gives the number of items left in
 * the queue of c, and of reused results that were not yet reported. The
 * setters update these numbers, and the advice, which must be a static string.
 * p is borrowed until the process ends. */
void pool_child_catch_signals(const struct cli *c, const struct pool *p);
void pool_child_set_advice(const char *advice);
void pool_child_set_left(size_t n);
void pool_child_set_reused(size_t n);

/* Start the child. Returns a descriptor that has POLLHUP when it has ended, and
 * POLLIN when it has sent keys; or a negative errno. */
int pool_child_start(struct cli *c, const struct pool *p);

/* In the child: send a key's name to the parent. It is dropped if many are unread. */
void pool_child_send_key(const char *key);

/* Call on_key for each name that the child has sent. Does not block. */
typedef void (*pool_child_key_cb)(void *data, const char *key);
void pool_child_read_keys(pool_child_key_cb on_key, void *data);

/* Send signo to the child unless it is 0, wait for the child, read its last keys,
 * and close its descriptor. SIGTERM lets the commands finish, and SIGQUIT stops
 * them. Returns the exit status as a shell reports it. May be called without a
 * child. */
int pool_child_end(int signo, pool_child_key_cb on_key, void *data);

#endif
