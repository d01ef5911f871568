/* SPDX-License-Identifier: MIT */
/* The protocol between the watchdog and the supervisor's other processes.
 * Requests use one socket, which the watchdog always reads. Replies use shared
 * memory, so the watchdog never blocks on a reader, and the cause of a stop is
 * visible before the command exits. */
#ifndef FS_CLI_RUN_WATCHDOG_H
#define FS_CLI_RUN_WATCHDOG_H

#include <stdatomic.h>

#include "fs/cli/run/supervisor.h"

/* The comments list the members of struct watchdog_message that each request
 * uses. */
enum watchdog_request {
	WATCHDOG_LEASE,	  /* terms, device */
	WATCHDOG_START,	  /* pid, owner, tag, timeout_ms, left; a fence */
	WATCHDOG_RETAKEN, /* pid */
	WATCHDOG_STOP,	  /* pid */
	WATCHDOG_RELEASE, /* pid */
	WATCHDOG_ABANDON, /* owner */
};

struct watchdog_message {
	enum watchdog_request request;
	pid_t pid;    /* the command */
	pid_t owner;  /* its parent */
	uint32_t tag; /* see proc_tag_for() */
	uint64_t timeout_ms;
	struct left left; /* the lease as the owner knows it */
	struct lease_terms terms;
	dev_t device; /* of the mount */
};

/* A command's verdict is one byte: an enum stop_cause, ORed with these
 * flags. */
#define VERDICT_CAUSE	    0x0f
#define VERDICT_INTERRUPTED 0x10
#define VERDICT_GONE	    0x20

#define WATCHDOG_N_PIDS (1 << 22) /* PID_MAX_LIMIT of Linux */

/* The memory that the three processes share. */
struct watchdog_board {
	atomic_int fatal_signal;  /* the signal that killed the worker, or 0 */
	atomic_bool is_suspended; /* the user's process is stopped */
	atomic_bool is_unable;	  /* the watchdog could not start */
	/* Counter for tags. It starts at a random value, because supervisors
	 * can be nested. */
	atomic_uint n_tags;
	atomic_uchar verdicts[WATCHDOG_N_PIDS]; /* by the command's pid */
};

/* Added to a signal that the terminal has sent to the whole process group. */
#define WATCHDOG_FROM_TERMINAL 0x80

struct watchdog_config {
	const struct supervisor_config *verb;
	struct watchdog_board *board;
	pid_t worker;
	/* Process group and session of the user's process. */
	pid_t verb_group, session;
	int signals;  /* pipe with one byte per signal to the user's process */
	int messages; /* socket that delivers struct watchdog_message */
	int asked;    /* pipe to the worker; see supervise() */
};

/* Supervise until the worker exits, and return the subcommand's exit status. If
 * descriptors or threads are exhausted, kill the worker and return -1. */
int watchdog_run(const struct watchdog_config *config);

#endif
