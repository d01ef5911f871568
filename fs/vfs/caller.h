/* SPDX-License-Identifier: MIT */
/* One record for each thread that calls the mount, shared by all modules.
 *
 * The kernel does not say which requests belong to one system call, but it names their
 * thread. A record lasts at least as long as its thread, and may be inherited by the next
 * thread with that id. All threads outside our pid namespace share the id 0.
 *
 * Thread: the loop. */
#ifndef FS_VFS_CALLER_H
#define FS_VFS_CALLER_H

#include "fs/vfs/dir.h"
#include "gossip/base/hash.h"

struct caller {
	pid_t tid;

	/* After ESTALE, the kernel retries the system call, but only once (fuse 5). */
	bool has_retried; /* got ESTALE since it last changed a key */

	/* For sharing.c. The record is not freed while retry is set. */
	struct retry *retry;
	bool names_target; /* its last rename looked up the target directory */

	/* For fuse/rename.c: the key that the thread looked up last. */
	struct found_key {
		fuse_ino_t dir;	  /* 0: none */
		uint64_t hash;	  /* hash of the key's name */
		bool was_refused; /* got ESTALE in another directory */
	} found;

	/* For keys/views.c: an open in keys/ before this time counts as a retry. */
	uint64_t reopen_until_ms;

	/* For keys/worker.c: until this time, the thread's lookups of late_name
	 * in recover/ succeed (fuse 12). */
	uint64_t late_until_ms;
	char *late_name; /* freed with the record */

	/* For keys/draft.c: the draft that the thread submitted last, and whether
	 * the thread is retrying an open. */
	uint64_t draft_number, draft_ms;
	bool reopens_draft;

	/* For workarounds/. They are freed with the record. */
	struct tool *tool;
	struct probing *probing;

	UT_hash_handle hh; /* in tree->callers */
};

/* A record is borrowed until the next tree_flush(). caller_find() may return NULL, while
 * caller_of() adds a missing one. */
struct caller *caller_find(const struct tree *t, pid_t tid);
struct caller *caller_of(struct tree *t, pid_t tid);

/* Like fuse_reply_err(). Every ESTALE that open(2), unlink(2) or rename(2) can receive
 * must be sent with this function. */
void caller_reply_error(fuse_req_t req, int error);

/* Free the records of threads that have exited. Does nothing until the table has
 * doubled in size since the last sweep. */
void caller_sweep(struct tree *t);
void caller_finish(struct tree *t);

#endif
