/* SPDX-License-Identifier: MIT */
/* Finds a node that is set up on this machine, but not mounted. The user should start
 * that node, because a new cluster would run the same jobs again.
 *
 * Thread: any; blocks. */
#ifndef FS_DAEMON_STATE_ABSENT_H
#define FS_DAEMON_STATE_ABSENT_H

/* Return a sentence that says how to start that node, or NULL if no node is known.
 * free() releases it. */
char *absent_advice(void);

/* Like absent_advice(), but consider only a node whose mount point is dir. */
char *absent_advice_at(const char *dir);

#endif
