/* SPDX-License-Identifier: MIT */
/* The daemon's process, for verbs that wait until it has ended. Thread: the
 * only one. */
#ifndef FS_CLI_ADMIN_DAEMON_H
#define FS_CLI_ADMIN_DAEMON_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

struct cli_mount;

struct cli_daemon {
	pid_t pid;
	int fd;		    /* pidfd: readable once it has ended; -1: none */
	bool mute;	    /* a daemon may be running, but did not answer */
	bool has_other_dir; /* it has mounted the ring at another path */
};

/* Find the daemon that serves m. cli_daemon_finish() releases d. */
void cli_daemon_find(const struct cli_mount *m, struct cli_daemon *d);
void cli_daemon_finish(struct cli_daemon *d);

/* Ask the daemon to end. 0 or a negative errno. */
int cli_daemon_stop(const struct cli_daemon *d);

/* Wait until the daemon has ended. done says what has been achieved so far, and
 * begins the sentence that is printed on a timeout. Returns the exit status: 0,
 * or 124 after that sentence. */
int cli_daemon_wait(const char *verb, const struct cli_daemon *d,
		    uint64_t timeout_ms, const char *done);

#endif
