/* SPDX-License-Identifier: MIT */
/* Threads and processes that may hang in a dead disk or mount, so that nothing else
 * does. */
#ifndef GOSSIP_BASE_APART_H
#define GOSSIP_BASE_APART_H

#include <pthread.h>
#include <stddef.h>

/* Start a thread that has a descriptor table of its own, with only standard
 * input, output and error. A thread that hangs survives SIGKILL with all files
 * in its table, and the mount's device must not be among them. It gets no
 * signals: libuv's handler would write to a pipe that is not there.
 * 0 or a negative errno. */
int apart_start(pthread_t *out, void *(*run)(void *arg), void *arg);

/* Run work() in such a thread, with a copy of the size bytes at arg, and wait
 * for it, but not for ever. The copy is wiped afterwards. Thread: the loop.
 *
 * If the next call after a late run has the same work and the same bytes,
 * padding included, it gets the result of that run at once. After a failure it
 * also starts the work again, for the call that follows.
 *
 * What work() returns; -ETIMEDOUT: it may still be done, and all further calls
 * fail at once until then; -EAGAIN: there is no thread */
int apart_run(int (*work)(const void *arg), const void *arg, size_t size);

/* Run f(dir) in a child process, and wait at most wait_ms for it. A child that is
 * late is killed, but stays until its system call returns.
 *
 * The child's exit status, which is what f() returns; -ETIMEDOUT; -EINTR: a signal
 * has killed it; or the error of fork(2) */
int apart_in_child(int (*f)(const char *dir), const char *dir, int wait_ms);

#endif
