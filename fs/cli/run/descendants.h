/* SPDX-License-Identifier: MIT */
/* Finds the processes of a command, and proves that all of them have exited.
 *
 * A single command owns all processes below the worker. In a pool, a command
 * owns its process group and those of its descendants, such as the groups that
 * timeout(1) and shells create. An orphan is recognized by its tag
 * (proc_tree.h). An orphan that left the session before the command was stopped
 * is a daemon, and is left running.
 *
 * A scan of the process tree misses the children of a process that exits during
 * the scan, so finding nothing is not proof. However, a running descendant
 * always has a running topmost ancestor, which is the command or a child of the
 * worker, and children are reparented before their parent becomes a zombie. All
 * processes have therefore exited if the list of the worker's children is
 * complete, and the command and every process found were known to have exited
 * before the scan.
 *
 * Thread: the watchdog's main one. */
#ifndef FS_CLI_RUN_DESCENDANTS_H
#define FS_CLI_RUN_DESCENDANTS_H

#include "fs/cli/run/proc_tree.h"

struct pid_set {
	pid_t *all;
	size_t n, cap;
};

/* The caller sets the members up to `session`, and zeroes the rest. */
struct descendants {
	pid_t command, worker;
	bool is_pool;
	uint32_t tag; /* the command's tag; only in a pool */
	/* Process group and session of the process that the user started. */
	pid_t verb_group, session;

	bool was_marked;
	struct pid_set groups; /* process groups other than the command's own */
	struct pid_set spared; /* sessions of daemons, which are left running */
	struct pid_set ended;
};

void descendants_finish(struct descendants *d);

/* Set is_marked for the command's processes in t, and remember their process
 * groups. Call this before sending the first signal, while their parents are
 * still alive. */
void descendants_mark(struct descendants *d, struct proc_tree *t);

/* In a pool, send signo to the command's process group and the remembered
 * groups. For a single command, send it to the processes just marked in t. */
void descendants_signal(const struct descendants *d, const struct proc_tree *t,
			int signo);

enum descendants_state {
	DESCENDANTS_RUN,
	DESCENDANTS_UNKNOWN, /* scan again */
	DESCENDANTS_ENDED,
};

/* Mark the command's processes, and return whether they have all exited. t must
 * have been read after the previous call for d. */
enum descendants_state descendants_check(struct descendants *d,
					 struct proc_tree *t);

#endif
