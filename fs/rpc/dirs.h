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

/* Return whether an RPC session with another node is active. A session cannot
 * be saved for an upgrade, and can end only while requests are being received.
 * No session starts while tree_hold() is on. */
bool tree_is_talking(const struct tree *t);

#endif
