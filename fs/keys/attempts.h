/* SPDX-License-Identifier: MIT */
/* The running attempts whose paths have been looked up (attempt_dir.c), or that have a
 * worker (reporter.h).
 * Thread: the loop. */
#ifndef FS_KEYS_ATTEMPTS_H
#define FS_KEYS_ATTEMPTS_H

#include "fs/keys/kept_locks.h"
#include "fs/keys/reporter.h"

struct attempt {
	uint64_t id, token;   /* of the key */
	uint64_t first_token; /* differs from token after a retake */
	struct reporter reporter;
	struct kept_lock lock;
	pid_t remover; /* a thread that has unlinked the file in vain, or 0 */
	UT_hash_handle hh; /* by id */
	UT_hash_handle by_token;
};

struct attempts {
	struct attempt *by_id, *by_token;
	size_t n_locks; /* maintained by kept_locks.c */
};

static inline struct attempts *attempts_of(const struct tree *t)
{
	return t->data[TREE_ATTEMPTS];
}

/* Make op fail with ENOENT unless its key is running. Checking the token is not
 * enough, because a key can keep its token when it is given back. The ring compares
 * n_submissions only for keys that are not running, so an impossible value rejects
 * exactly those. */
static inline void attempts_require_running(struct ring_op *op)
{
	op->args.n_submissions = UINT64_MAX;
}

/* Find or add the entry for an attempt, replacing any entry for an earlier attempt of
 * the same key. The pointer is valid until the next loop iteration. */
struct attempt *attempts_find_or_add(struct tree *t, uint64_t id,
				     uint64_t token);
/* Return the entry with this token, or NULL. */
struct attempt *attempts_find_token(const struct tree *t, uint64_t token);
/* The worker that has the key with this token has ended. */
void attempts_on_worker_end(struct tree *t, uint64_t token);

/* Return the key of the attempt with this token, or NULL if it has ended. */
const struct ring_key *attempts_key_of(const struct tree *t, uint64_t token);
/* Return the token with which the current attempt of key began. */
uint64_t attempts_first_token_of(const struct tree *t,
				 const struct ring_key *key);

/* Add the path of the current attempt of key, relative to the root of its queue.
 * Returns false if owned/ does not list the key. */
bool attempts_put_path(const struct tree *t, const struct ring_key *key,
		       struct text *out);

/* Callbacks for the struct dir of .attempts/. */
void attempts_on_change(struct tree *t, const struct ring_change *change);
void attempts_init(struct tree *t);
void attempts_finish(struct tree *t);
void attempts_save(struct tree *t, struct buf *out);
void attempts_load(struct tree *t, struct bytes_in *in);

#endif
