/* SPDX-License-Identifier: MIT */
/* The "front" is a wrapper process that lets a subcommand exit while the
 * daemon hangs.
 *
 *   caller ----> front ----> subcommand
 *
 * Once the daemon has read a FUSE request, the requesting process cannot exit
 * or close its files until the reply, even after SIGKILL. The subcommand
 * therefore runs in a child. The front forwards signals to the child, and the
 * child's output to the caller's pipes. silence.h decides when the front
 * abandons the child.
 *
 * For subcommands that run commands, the supervisor acts as the front. */
#ifndef FS_CLI_FRONT_FRONT_H
#define FS_CLI_FRONT_FRONT_H

#include <signal.h>
#include <stdint.h>

#define FRONT_TIMED_OUT 124 /* exit status after a timeout, as in timeout(1) */

struct front_config {
	const char *verb;
	const char *dir; /* the mountpoint */
	int mount; /* an open descriptor of dir; the front closes its copy */
	uint64_t timeout_ms; /* the subcommand's timeout; 0: none */
	int late_status; /* the exit status if the daemon hangs after that */
};

/* Start watching the daemon, and return in the process that runs the
 * subcommand. The front exits in the same way as that process. If the daemon
 * hangs, the front exits on a signal, or with late_status after timeout_ms.
 * While the daemon responds, the subcommand enforces its own timeout.
 *
 * If there is no timeout and the output is not a terminal, pipe or socket, no
 * child is forked, so SIGSTOP stops the subcommand. */
void front_start(const struct front_config *config);

/* Block SIGCHLD, SIGPIPE and the signals that a front forwards, and store them in *set. */
void front_block_signals(sigset_t *set);

/* Return whether a signal was sent to our whole process group by a terminal. */
bool front_is_from_terminal(const siginfo_t *info);

#endif
