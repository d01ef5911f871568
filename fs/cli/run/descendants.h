/* SPDX-License-Identifier: MIT */
/* The processes of one command: which they are, and whether all have ended.
 *
 * A single command has all processes below the worker. In a pool, a command has
 * its own process group, and the groups of its descendants: timeout(1) and
 * shells make such groups. A descendant that has lost its parent is recognized by
 * its tag (proc_tree.h). If it has also left the session before the command was
 * stopped, it is a daemon, and is spared.
 *
 * A look at the tree misses the children of a process that ends meanwhile, so it
 * is no evidence that a look finds nothing running. But while a descendant runs,
 * so does its topmost ancestor, which is the command or a child of the worker.
 * And a process hands its children over before it becomes a zombie. So all have
 * ended if the list of the worker's children is complete, and each process that
 * a look finds, and the command, was known to have ended before that look.
 *
 * Thread: the watchdog's main one. */
#ifndef FS_CLI_RUN_DESCENDANTS_H
#define FS_CLI_RUN_DESCENDANTS_H

#include "fs/cli/run/proc_tree.h"

struct pid_set {
	pid_t *all;
	size_t n, cap;
};

/* Fill in the first part; the rest starts from {0}. */
struct descendants {
	pid_t command, worker;
	bool is_pool;
	uint32_t tag;		   /* of the command; only in a pool */
	pid_t verb_group, session; /* of the user's process */

	bool was_marked;
	struct pid_set groups; /* besides that of the command */
	struct pid_set spared; /* sessions */
	struct pid_set ended;
};

void descendants_finish(struct descendants *d);

/* Mark the processes of d in the watchdog's tree t, and note their groups. Call
 * it before the first signal, while the parents still live. */
void descendants_mark(struct descendants *d, struct proc_tree *t);

/* Send signo to the groups that are noted. For a single command, send it to the
 * processes that were just marked in t. */
void descendants_signal(const struct descendants *d, const struct proc_tree *t,
			int signo);

enum descendants_state {
	DESCENDANTS_RUN,
	DESCENDANTS_UNKNOWN, /* the next look may tell */
	DESCENDANTS_ENDED,
};

/* Mark the processes of d, and tell their state. t must have been read after the
 * previous call for d. */
enum descendants_state descendants_look(struct descendants *d,
					struct proc_tree *t);

#endif
