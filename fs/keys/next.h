/* SPDX-License-Identifier: MIT */
/* Taking the next key of a queue, for the file `next` and for sessions of ctl.
 *
 * A taker waits until the ring has taken a key for it. It outlasts what passes:
 * a node that drains or lacks the majority, and the beginning of an upgrade.
 * Thread: the loop. */
#ifndef FS_KEYS_NEXT_H
#define FS_KEYS_NEXT_H

#include "fs/vfs/vfs.h"

struct taker;

struct taker_config {
	uint32_t queue;
	uid_t uid;
	gid_t gid;
	bool is_nowait; /* ask once, and fail with -EAGAIN if no key may start */
	/* Called once, on a later turn of the loop, when the taker is gone: with
	 * a key that this node holds for the user, or with NULL and a negative
	 * errno. -ENOENT: the queue was removed. Returns whether it keeps the
	 * key; otherwise the key goes back to its place. */
	bool (*on_taken)(void *data, const struct ring_key *key, int rc);
	void *data;
};

struct taker *taker_start(struct tree *t, const struct taker_config *config);
/* End k, which takes nothing then. on_taken() is not called. */
void taker_cancel(struct taker *k);

#endif
