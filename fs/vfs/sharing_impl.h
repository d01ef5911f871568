/* SPDX-License-Identifier: MIT */
/* The retries of sharing.c, for sharing_requests.c. Thread: the loop. */
#ifndef FS_VFS_SHARING_IMPL_H
#define FS_VFS_SHARING_IMPL_H

#include "fs/vfs/crowd.h"
#include "fs/vfs/sharing.h"
#include "fs/vfs/vfs.h"

enum state {
	PREPARED,
	QUEUED,
	SUBMITTED,
	DECIDED,
	INHERITED, /* from the previous daemon; the outcome is unknown */
};

/* A system call that the kernel is retrying because this module asked for it. */
struct retry {
	struct tree *tree;
	pid_t tid;
	uid_t uid;
	enum state state;
	struct request change; /* type and names are not set */
	char name[RING_NAME_MAX + 1];
	uint64_t file_id;	  /* id of the file to unlink or rename */
	struct renaming renaming; /* of sharing_rename(), or zeros */
	bool is_answered; /* the kernel has got the result of that rename */
	struct crowd *crowd;
	int exit_watch; /* see exits.h; or -1 */

	struct call *call; /* NULL: it has ended, or goes on without a caller */
	void (*done)(struct call *c, int rc);
	unsigned creates,
		deletes;     /* the call's events, saved until submission */
	fuse_ino_t last_dir; /* directory looked up last, or 0 */
	sharing_reply_cb reply_dir;
	int rc; /* the result, in the state DECIDED */

	unsigned n_skips;	  /* sweeps until /proc is read again */
	unsigned age, n_runnable; /* see age_and_check_expiry() */
	struct retry *prev, *next;
};

struct sharing {
	bool (*is_user_thread)(pid_t tid);
	char (*thread_state)(pid_t tid);
	bool (*renames_into)(pid_t tid, const char *dir);
	bool is_on;
	struct retry *retries; /* oldest first */
	/* Producers are apart from those that change existing keys or claim them, so that
	 * neither group delays a single caller of the other. */
	struct crowd workers, producers;
	uint64_t last_handle; /* of the latest sharing_submit() */
	struct exits *exits;
	bool may_submit;   /* a QUEUED retry may be unblocked */
	uint64_t begin_ms; /* no retry begins earlier */
	uint64_t sweep_ms;
};

static inline bool is_waiting_in_lookup(const struct retry *r)
{
	return r->state == QUEUED || r->state == SUBMITTED;
}

static inline bool is_renaming(const struct retry *r)
{
	return r->renaming.run != NULL;
}

static inline bool is_in_attempt(const struct call *c)
{
	return c->dir->which == TREE_ATTEMPT;
}

static inline bool is_election(const struct call *c)
{
	return c->dir->which == TREE_LEADERS;
}

struct retry *retry_find(const struct tree *t, pid_t tid);

/* End the call of r, if any, and free r. During a shutdown, r stays in the
 * journal for the next daemon. */
void retry_remove(struct tree *t, struct retry *r);

/* Return whether the kernel caches the dentries of keys/, owned/ and so on in the
 * queue of c. Only then does a LOOKUP of such a directory prove a retry. They
 * are cached if every user may search them.
 *
 * On a mount with a group they never are, but this returns true, or the packaged service
 * would share no commits. The LOOKUP can then mislead only if the retry has failed before
 * it reached the mount. The change is made, as for a caller that is killed. */
bool retry_are_dirs_cached(const struct call *c);

/* Submit the change of r, and leave `lookup` unanswered until it is committed. If
 * another retry is changing the same key, wait for that one first, so that inotify
 * events are raised in order. */
void retry_wait_in_lookup(struct retry *r, struct held *lookup);

/* End the retry r at its thread's next CREATE, UNLINK or RENAME. Returns false if
 * req is a different change, which needs the normal handling. */
bool retry_on_change(fuse_req_t req, struct retry *r,
		     const struct request *change);

#endif
