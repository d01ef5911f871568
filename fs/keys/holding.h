/* SPDX-License-Identifier: MIT */
/* The two meanings of "this node has the key". Both accept NULL. Thread: the loop. */
#ifndef FS_KEYS_HOLDING_H
#define FS_KEYS_HOLDING_H

#include "fs/vfs/vfs.h"

/* Return whether the log, as far as this node has applied it, lets key run here. This node
 * must then end the attempt when its worker ends. Another node may already have the key. */
static inline bool holding_is_assigned(const struct tree *t,
				       const struct ring_key *key)
{
	return key != NULL && ring_key_is_running(key) &&
	       key->holder == ring_self(t->ring);
}

/* Return whether owned/ lists key, so that work on it may go on: it is assigned, this node
 * has its lease, and no request to end the attempt is under way. */
static inline bool holding_is_shown(const struct tree *t,
				    const struct ring_key *key)
{
	return key != NULL && ring_shows(t->ring, key, RING_VIEW_OWNED);
}

#endif
