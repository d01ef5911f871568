/* SPDX-License-Identifier: MIT */
/* The supervisor of the commands that work, once, lead and serve run.
 *
 *   ringfs VERB ----> watchdog ----> worker ----> CMD ----> what CMD starts
 *
 * The process that the user knows only passes its signals to the watchdog. The
 * worker is the verb itself: it uses the mount, and starts commands. It may hang
 * with the daemon, or be stopped by ^Z. So commands are stopped by the watchdog
 * alone: when the node's lease ends, the daemon is gone, their time is up, a
 * signal says so, or the worker asks for it. The watchdog has a session of its
 * own, which signals for the verb's process group do not reach, and it waits for
 * no stream and no file (watchdog.c).
 *
 * All three are subreapers. If any of them is killed, the others end the
 * commands and their descendants. If all are killed at once, the kernel kills
 * CMD, and what CMD has started still holds the file that it has inherited.
 *
 * Thread: the main one of the worker, or of a child that it has forked. */
#ifndef FS_CLI_RUN_SUPERVISOR_H
#define FS_CLI_RUN_SUPERVISOR_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "fs/cli/run/lease.h"
#include "fs/cli/proc.h"

enum supervisor_kind {
	/* Many commands, each in a process group of its own and without a
	 * terminal. The first signal to end lets them finish. */
	SUPERVISOR_POOL,
	/* One command, in the caller's process group. A signal to end stops
	 * it. */
	SUPERVISOR_JOB,
	/* The same, but the command decides what a signal means. */
	SUPERVISOR_SERVICE,
};

struct supervisor_config {
	const char *verb;
	enum supervisor_kind kind;
	const char *dir; /* the mountpoint */
	/* The file that has left_ms: for how long commands may run. NULL: they
	 * need no lease. */
	const char *lease_path;
	/* Others wait for what the worker holds. So it goes on while the user's
	 * process is stopped: see supervisor_is_suspended(). */
	bool holds_keys;
	/* The user's process, if the caller is only its child; else 0. */
	pid_t parent;
	/* From this time of boot_ms() until its first command, a daemon that hangs
	 * ends the verb with CLI_LATE (fs/front/silence.h). 0: never. */
	uint64_t deadline_ms;
};

/* Call run in the worker, and return the exit status that it returns. The
 * service manager is notified that we are ready.
 *
 * In run, the signals that are passed on are blocked, and stderr does not block
 * (relay.h). The descriptor asked has one byte for each signal that asks the
 * verb to end: its number, with SUPERVISOR_URGENT if the commands are being
 * stopped. It is at its end when the user's process was killed. */
#define SUPERVISOR_URGENT 0x80
int supervise(const struct supervisor_config *config,
	      int (*run)(void *data, int asked), void *data);

/* Return whether the user's process is stopped, as by ^Z. The worker then sees
 * its commands to their end, but begins no others. It gets SIGCHLD when this
 * changes. */
bool supervisor_is_suspended(void);

/* ---- The lease ---- */

/* Set the terms before the first command, and again for each new daemon. */
void supervisor_set_lease(const struct lease_terms *terms);

/* Read the lease. Blocks while the daemon hangs. Results as of left_read(). */
int supervisor_read_lease(struct left *out);

/* Return whether enough of the lease is left to start a command. It is read
 * again if it is older than look_ms. */
bool supervisor_has_time(void);

/* ---- Commands ---- */

/* Why a command is being stopped. The first cause stays. */
enum stop_cause {
	STOP_NONE,
	STOP_ASKED,  /* by supervisor_stop() */
	STOP_SIGNAL, /* the verb was asked to end, or killed */
	STOP_TIMEOUT,
	STOP_LEASE,
	STOP_DAEMON, /* it stops, or is gone */
};

/* Start a command that may run for timeout_ms; 0: for ever. Results as of
 * proc_start(); -ETIME: the lease that was read last has run out, as after ^Z,
 * or the daemon has died. The caller reaps the command. It gets SIGCHLD, too,
 * whenever one of the answers below changes. */
int supervisor_start(struct proc *p, struct proc_how how, uint64_t timeout_ms);

/* Send SIGTERM to the command and its descendants, and SIGKILL after
 * PROC_GRACE_MS. Does nothing if they are being stopped already. */
void supervisor_stop(const struct proc *p);

enum stop_cause supervisor_cause(const struct proc *p);

/* Return whether the command was still running when it was stopped, so that its
 * exit status says nothing about its work. */
bool supervisor_has_interrupted(const struct proc *p);

/* Return whether a command is reaped and its descendants have ended. Only for
 * one that is being stopped. */
bool supervisor_is_gone(const struct proc *p);

/* End the supervision of a command that is reaped. What it has left behind goes
 * on. */
void supervisor_release(const struct proc *p);

/* Kill and release the commands of a child of the worker that has ended. */
void supervisor_abandon(pid_t child);

#endif
