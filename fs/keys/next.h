/* SPDX-License-Identifier: MIT */
/* Taking the next key of a queue, for the file `next` and for sessions of ctl.
 *
 * A taker waits until the ring assigns it a key. It keeps waiting through
 * temporary conditions: a drain, a lost quorum, or the start of an upgrade.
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
	bool is_unsupervised; /* as in struct ring_args */
	/* Called once, in a later loop iteration, after the taker has ended.
	 * Gets a key that this node holds for the user, or NULL and a negative
	 * errno (-ENOENT: the queue was removed). Returns true to keep the key,
	 * or false to return it to its position in the queue. */
	bool (*on_taken)(void *data, const struct ring_key *key, int rc);
	void *data;
};

struct taker *taker_start(struct tree *t, const struct taker_config *config);
/* Cancel k without taking a key. on_taken() is not called. */
void taker_cancel(struct taker *k);

#endif
