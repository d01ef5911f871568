/* SPDX-License-Identifier: MIT */
/* Finds the node that this machine has, although its ring is not mounted. Its
 * user must start that node: a new ring would run the same jobs again.
 *
 * Thread: any; blocks. */
#ifndef FS_DAEMON_STATE_ABSENT_H
#define FS_DAEMON_STATE_ABSENT_H

/* Return a sentence that says how to start that node, or NULL if no node is known.
 * free() releases it. */
char *absent_advice(void);

/* The same, but only for a node whose mount point is dir. */
char *absent_advice_at(const char *dir);

#endif
