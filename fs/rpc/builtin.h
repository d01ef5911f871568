/* SPDX-License-Identifier: MIT */
/* What the commands that the daemon serves itself have in common (lines.h). Their requests
 * and answers are messages of limited size. Thread: the loop. */
#ifndef FS_RPC_BUILTIN_H
#define FS_RPC_BUILTIN_H

#include "fs/rpc/lines.h"
#include "gossip/base/buf.h"

/* Send topic's command with the whole request, which is copied, to a node. That may be this
 * one. e then gets news, unless it has left at once. */
void builtin_ask(struct tree *t, struct talk_end *e, struct talk_topic topic,
		 const struct ring_node *node, const struct buf *request);

/* Append the available input of e to out. Returns 0 at the end of the input, -EIO if
 * out would exceed max_bytes, or an error of talk_read(). */
int builtin_receive(struct talk_end *e, struct buf *out, size_t max_bytes);

#endif
