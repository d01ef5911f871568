/* SPDX-License-Identifier: MIT */
/* The session through which a pool takes and settles its keys. It tells the core what
 * it hears, and keeps the core's terms up to date. A process has one at a time, whose
 * state is static. */
#ifndef FS_CLI_WORK_SESSION_H
#define FS_CLI_WORK_SESSION_H

#include "fs/cli/work/work_impl.h"

/* Begin with the daemon that serves now. 0 or a negative errno. */
int pool_session_open(struct loop *l);
/* Give up the keys whose commands do not run. The daemon of a detached or covered mount
 * is still alive, and would offer a key as soon as the session is closed. So each other
 * job keeps it open in job->session until its last process has exited. */
void pool_session_close(struct loop *l);

/* Return a descriptor, or -1. Call pool_session_hear() when it is readable. */
int pool_session_fd(void);
void pool_session_hear(struct loop *l);

/* After each step: ask for as many keys as the core has room for, send what has been
 * collected, and start commands. Returns when that is due again. */
uint64_t pool_session_advance(struct loop *l);

/* The wishes of the core of these names. */
void pool_session_look(const struct loop *l);
void pool_session_start(struct loop *l, struct job *job);
void pool_session_settle(const struct loop *l, const struct job *job);
void pool_session_return(const struct loop *l, const struct job *job);
void pool_session_retake(const struct loop *l, const struct job *job);

#endif
