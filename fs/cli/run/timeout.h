/* SPDX-License-Identifier: MIT */
/* Ends a verb whose time is over while its daemon hangs.
 *
 * A process cannot end, even by SIGKILL, while a request that the daemon has read
 * is unanswered, and it keeps its files open until then. So the verb goes on in a
 * child, which has none of the caller's pipes, and the process that the caller
 * waits for does not touch the mount. */
#ifndef FS_CLI_RUN_TIMEOUT_H
#define FS_CLI_RUN_TIMEOUT_H

#include <stdint.h>

struct cli_mount;

/* Return in a child, or in this process if there can be none. The parent exits
 * with the child's status; or with CLI_LATE, if timeout_ms have passed and the
 * daemon then does not answer. While it answers, the verb keeps its own time.
 * Does nothing if timeout_ms is 0. Call it before the queue is opened. */
void timeout_enforce(const char *verb, const struct cli_mount *m,
		     uint64_t timeout_ms);

#endif
