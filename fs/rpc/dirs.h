/* SPDX-License-Identifier: MIT */
/* call/ and serve/, for the daemon. Thread: the loop. */
#ifndef FS_RPC_DIRS_H
#define FS_RPC_DIRS_H

#include "fs/vfs/tree.h"
#include "gossip/line.h"

extern const struct dir dir_call, dir_call_cmd, dir_serve;

/* Accept a connection of another node. */
struct gossip_line *tree_on_dialled(struct tree *t,
				    const struct gossip_id *from);

/* Return whether a conversation with another node is under way. It cannot be
 * saved, and ends only if requests are received. While tree_hold() is on, none
 * begins. */
bool tree_is_talking(const struct tree *t);

#endif
