/* SPDX-License-Identifier: MIT */
/* Answers the requests of a mount that has no tree yet (--no-wait). Only
 * status/state, status/reason and status/json can be read. Everything else fails
 * with EAGAIN, so that no directory looks empty, and no key looks finished.
 *
 * The kernel caches none of these replies, so the tree can take over at any
 * moment. Thread: the loop. */
#ifndef FS_FUSE_PLACEHOLDER_H
#define FS_FUSE_PLACEHOLDER_H

struct fuse_in_header;
struct placeholder;

/* The strings are borrowed. */
struct placeholder_config {
	const char *name, *mountpoint;
	char *(*reason)(void *data); /* free() releases the result */
	void *data;
};

struct placeholder *placeholder_create(const struct placeholder_config *config);
void placeholder_destroy(struct placeholder *p);

/* Record that startup has failed. From now on, the state is "failed", and
 * requests fail with EIO instead of EAGAIN. */
void placeholder_fail(struct placeholder *p);

/* Hand over to the tree. From now on, the placeholder answers only requests for
 * its own inodes. */
void placeholder_retire(struct placeholder *p);

/* Answer a request on the /dev/fuse descriptor device. Returns false, without
 * replying, if the tree must handle the request. */
bool placeholder_answer(struct placeholder *p, int device,
			const struct fuse_in_header *in);

#endif
