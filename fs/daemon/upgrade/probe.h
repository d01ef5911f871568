/* SPDX-License-Identifier: MIT */
/* Asks the installed program a question, and waits for the answer.
 *
 * Thread: one of apart_start(), so that the program inherits no other descriptor; only one
 * at a time. */
#ifndef FS_DAEMON_UPGRADE_PROBE_H
#define FS_DAEMON_UPGRADE_PROBE_H

#include "gossip/base/buf.h"

#define PROBE_SAID_SIZE 512

/* Return whether only root and this user can change what the absolute path leads to. */
bool probe_is_protected(const char *path);

/* Run program with args. It must read all of message from
 * descriptor 3. said gets the first line of its standard error.
 *
 * Its exit status; -ENOMSG: it has succeeded without reading the message; -EINTR: a signal
 * has ended it, or it took too long; or the error of starting it */
int probe_run(const char *program, char *const args[],
	      const struct buf *message, char said[PROBE_SAID_SIZE]);

/* Kill the program that is being asked, and start no other. Thread: any. */
void probe_cancel(void);

#endif
