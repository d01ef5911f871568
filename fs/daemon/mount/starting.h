/* SPDX-License-Identifier: MIT */
/* Lets a subcommand ask a daemon that does not serve its mountpoint yet what it
 * waits for. The daemon listens on an abstract socket that is named after the
 * mountpoint, so nothing outlives it.
 *
 * Thread: one at a time. */
#ifndef FS_DAEMON_MOUNT_STARTING_H
#define FS_DAEMON_MOUNT_STARTING_H

#include <stdbool.h>
#include <sys/types.h>

#define STARTING_TEXT "the daemon is still starting"

/* Return a nonblocking socket that listens for the canonical path dir, or -1. */
int starting_listen(const char *dir);

/* Answer one caller. Other users get the sentence only if is_public. */
void starting_answer(int listener, const char *sentence, bool is_public);

/* Return a sentence about the daemon, of root or this user, that is starting at
 * dir; or NULL. It is valid until the next call. Blocks for 2 s at most. */
const char *starting_ask(const char *dir);

/* Return the process id of that daemon, or 0. */
pid_t starting_pid(const char *dir);

#endif
