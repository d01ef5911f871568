/* SPDX-License-Identifier: MIT */
/* Taking the next key of a queue or of the top level, for the files `take` and `next`
 * and for sessions of ctl.
 *
 * A taker counts as an idle worker until it gets a key. It keeps waiting through
 * temporary conditions: a drain, a lost quorum, or the start of an upgrade.
 * Thread: the loop. */
#ifndef FS_KEYS_TAKER_H
#define FS_KEYS_TAKER_H

#include "fs/keys/offers.h"
#include "fs/vfs/vfs.h"

struct taker;

struct taker_config {
	uint32_t queue;
	uid_t uid;
	gid_t gid;
	pid_t tid; /* the thread that waits, for sharing_cork_ms(); or 0 */
	/* Ask once, and fail with -EAGAIN if no key may start. Only in queues. */
	bool is_nowait;
	bool is_unsupervised;	   /* as in struct ring_args */
	struct offers_trust trust; /* only at the top level */
	/* Called once, in a later loop iteration, after the taker has ended.
	 * Gets a key that this node holds for the user, or NULL and a negative
	 * errno (-ENOENT: the queue was removed). Returns true to keep the key,
	 * or false to return it to its position in the queue. */
	bool (*on_taken)(void *data, const struct ring_key *key, int rc);
	/* Called when the ring has refused to take a top-level key. The taker keeps
	 * waiting, and must not be cancelled here. May be NULL. */
	void (*on_refused)(void *data, const struct ring_key *key, int rc);
	/* Returns whether a top-level key must be left to others for now. May be NULL. */
	bool (*must_skip)(void *data, const struct ring_key *key);
	void *data;
};

/* Start waiting for one key. config is copied. The taker is freed just before
 * on_taken() is called. */
struct taker *taker_start(struct tree *t, const struct taker_config *config);
/* Cancel k without taking a key. on_taken() is not called. */
void taker_cancel(struct taker *k);
/* Return the id of the top-level key that is being taken for k, or 0. */
uint64_t taker_pending_id(const struct taker *k);

/* Assign offered top-level keys to idle takers now, instead of at the end of the
 * loop iteration. Taking those keys then shares a commit with the requests that
 * were just submitted. */
void takers_dispatch(struct tree *t);
/* Offer the skipped keys again now, because must_skip() may have changed. */
void takers_retry_skipped(struct tree *t);

/* Stop requesting keys for unsupervised takers (`take` and `next`), which stay
 * blocked. A take that is already being committed is still delivered. Do not start a
 * taker with is_nowait after this call. */
void takers_stop_files(struct tree *t);
/* Return whether `take` and `next` may get keys, which is so until
 * takers_stop_files(). */
bool takers_are_files_enabled(const struct tree *t);
/* Return whether a ring request for a key is pending for any open `take` or
 * `next`. */
bool takers_have_file_requests(const struct tree *t);

/* Callbacks for the struct dir of `take`. */
void takers_on_change(struct tree *t, const struct ring_change *change);
uint64_t takers_tick(struct tree *t, uint64_t now_ms);
void takers_on_hold(struct tree *t);
bool takers_are_busy(const struct tree *t);
void takers_init(struct tree *t);
void takers_finish(struct tree *t);

#endif
