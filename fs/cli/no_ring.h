/* SPDX-License-Identifier: MIT */
/* The advice of a subcommand that finds no ring on the machine. */
#ifndef FS_CLI_NO_RING_H
#define FS_CLI_NO_RING_H

/* standing_state() of the batch runner, which this folder cannot call. main() sets
 * it. */
extern char *(*no_ring_standing_state)(void);

/* Say that no ring is mounted, and how to start this machine's node. */
void no_ring_say(const char *verb);

#endif
