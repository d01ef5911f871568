/* SPDX-License-Identifier: MIT */
/* The node: connects state, ring, tree, herald and mount on one loop.
 *
 * Thread: the main thread, which becomes the loop's. */
#ifndef FS_DAEMON_NODE_H
#define FS_DAEMON_NODE_H

struct options;

/* Mount and serve with the options o, until the node is stopped or unmounted.
 * Goes to the background by itself (fs/daemon/daemonize.h). args is the whole
 * command line, with which the process executes itself to repair its state. Returns
 * the exit status. */
int node_main(const struct options *o, char *const args[]);

#endif
