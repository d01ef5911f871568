/* SPDX-License-Identifier: MIT */
/* The process that a verb's caller waits for.
 *
 *   caller ----> front ----> the verb
 *
 * A process cannot end, even by SIGKILL, while a request that the daemon has read
 * is unanswered, and it keeps its files open until then. So the verb goes on in a
 * child. The front passes signals to it, and its output to the caller's pipes. It
 * leaves the child behind when silence.h says so.
 *
 * A verb that runs commands has a front in its supervisor. */
#ifndef FS_FRONT_FRONT_H
#define FS_FRONT_FRONT_H

#include <signal.h>
#include <stdbool.h>
#include <stdint.h>

#define FRONT_LATE 124 /* the exit status, as of timeout(1) */

struct front_config {
	const char *verb;
	const char *dir;     /* the mountpoint */
	int mount;	     /* a descriptor of it, which the front closes */
	uint64_t timeout_ms; /* the verb's own time; 0: none */
};

/* Watch the daemon, and return in the process that is to run the verb. The front
 * ends as the verb does; or, if the daemon hangs, by the signal that it got, or
 * with FRONT_LATE after timeout_ms. While the daemon answers, the verb keeps its
 * own time.
 *
 * A verb with neither a time, nor a terminal, pipe or socket for its output stays
 * one process, which SIGSTOP stops. */
void front_start(const struct front_config *config);

/* Block the signals that a front passes on, and SIGCHLD and SIGPIPE. They are
 * also put in set. */
void front_block_signals(sigset_t *set);

/* Return whether a signal was sent to our whole process group by a terminal. */
bool front_is_from_terminal(const siginfo_t *info);

#endif
