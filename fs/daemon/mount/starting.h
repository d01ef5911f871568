/* SPDX-License-Identifier: MIT */
/* Lets a subcommand ask a daemon that does not serve its mountpoint yet what it
 * waits for. The daemon listens on an abstract socket that is named after the
 * mountpoint, so nothing outlives it.
 *
 * Thread: one at a time. */
#ifndef FS_DAEMON_MOUNT_STARTING_H
#define FS_DAEMON_MOUNT_STARTING_H

#include <sys/types.h>

#define STARTING_TEXT "the daemon is still starting"

/* Return a nonblocking socket that listens for the canonical path dir, or -1. */
int starting_listen(const char *dir);

/* Accept one connection, and send it sentence. Users other than root and the
 * daemon's own get it only if is_public. */
void starting_answer(int listener, const char *sentence, bool is_public);

/* Return the status message of the daemon that is starting at dir, or NULL if
 * there is none that runs as root or as this user. The result is valid until the
 * next call. Blocks for 2 s at most. */
const char *starting_ask(const char *dir);

/* Return the process id of the daemon that is starting at dir, or 0. */
pid_t starting_pid(const char *dir);

#endif
