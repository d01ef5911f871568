/* SPDX-License-Identifier: MIT */
/* The protocol between the watchdog and the supervisor's other processes.
 * Requests use one socket, which the watchdog always reads. Replies use shared
 * memory, so the watchdog never blocks on a reader, and the cause of a stop is
 * visible before the command exits. */
#ifndef FS_CLI_RUN_WATCHDOG_H
#define FS_CLI_RUN_WATCHDOG_H

#include <stdatomic.h>

#include "fs/cli/run/supervisor.h"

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
	uint32_t tag; /* of its processes */
	uint64_t timeout_ms;
	struct left left; /* the lease as the owner knows it */
	struct lease_terms terms;
	dev_t device; /* of the mount */
};

/* A verdict is an enum stop_cause with these bits. */
#define VERDICT_CAUSE	    0x0f
#define VERDICT_INTERRUPTED 0x10
#define VERDICT_GONE	    0x20

#define WATCHDOG_N_PIDS (1 << 22) /* PID_MAX_LIMIT of Linux */

struct watchdog_board {
	atomic_int fatal_signal;  /* by which the worker was killed; or 0 */
	atomic_bool is_suspended; /* the user's process is stopped */
	atomic_bool is_unable;	  /* the watchdog could not start */
	atomic_uint n_tags; /* starts at random, as supervisors can nest */
	atomic_uchar verdicts[WATCHDOG_N_PIDS]; /* by the command's pid */
};

/* Added to a signal that the terminal has sent to the whole process group. */
#define WATCHDOG_FROM_TERMINAL 0x80

struct watchdog_config {
	const struct supervisor_config *verb;
	struct watchdog_board *board;
	pid_t worker;
	pid_t verb_group, session; /* those of the user's process */
	int signals;  /* to read: a byte for each signal of that process */
	int messages; /* to read */
	int asked;    /* to write: see supervise() */
};

/* Supervise until the worker has ended. Returns the verb's exit status; -1:
 * there are too few descriptors or threads, and the worker was killed. */
int watchdog_run(const struct watchdog_config *config);

#endif
