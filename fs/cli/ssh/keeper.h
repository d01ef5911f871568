/* SPDX-License-Identifier: MIT */
/* The keeper: the process that holds a batch's place on a host while no caller is
 * there. It runs workers while the file `job` exists, starts a daemon again that
 * has died, and removes the place when it is abandoned. */
#ifndef FS_CLI_SSH_KEEPER_H
#define FS_CLI_SSH_KEEPER_H

#include <stdbool.h>

/* Start it, unless it runs. node_dir is the place, or that of a guest's node. */
void keeper_start(const char *place, const char *node_dir, const char *queue);

/* Make it look at the file `job` at once. */
void keeper_wake(const char *place);

/* Stop the commands, and wait until they have ended. */
void keeper_pause(const char *place);

/* End the keeper and the node, and remove the place and the base files. Returns
 * whether all is gone. */
bool keeper_clear(const char *place);

/* Remove the places of this user's other batches, beside place, that no process
 * has looked after for a week: their host was restarted. */
void keeper_sweep(const char *place);

#endif
