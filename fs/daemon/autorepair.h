/* SPDX-License-Identifier: MIT */
/* Lets a daemon repair a state that its start has refused.
 *
 * The process executes itself twice: before the repair, because the threads of the
 * failed start still hold the state's lock, and after it, for an ordinary start. Its pid
 * stays the same, so a service manager sees one long start.
 *
 * Thread: the main thread, while no node runs; blocks. */
#ifndef FS_DAEMON_AUTOREPAIR_H
#define FS_DAEMON_AUTOREPAIR_H

#include "fs/daemon/config/options.h"

/* Remove from the environment what an earlier start of this process has left there. Call
 * this first, before any thread is created. */
void autorepair_init(void);

/* Return whether a node with these options repairs itself. They are the ones with which
 * it also waits for its cluster, and rejoins, after its disk was replaced. */
bool autorepair_is_enabled(const struct options *o);

/* Execute this program with args, and request a repair. refusal is the message to print
 * if the repair does not succeed. Returns only if the program cannot be executed, and
 * then sets errno. */
void autorepair_exec(char *const args[], const char *refusal);
bool autorepair_is_requested(void);

/* Perform the requested repair, which may wait for the cluster, and execute this program
 * with args. Returns the exit status if the node cannot start. */
int autorepair_main(const struct options *o, char *const args[]);

#endif
