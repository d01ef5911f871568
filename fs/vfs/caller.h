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
	/* When its last retry ended, or 0, and whether that was a submission. */
	uint64_t shared_ms;
	bool is_producer;

	/* For values/events_retry.c. It holds a log, so the record is not freed while it is set. */
	struct log_retry *log_retry;

	/* For pages.c: the file whose GETATTR will follow the thread's lookup, or 0. */
	fuse_ino_t looked_up;

	/* For fuse/rename.c: the key that the thread looked up last. */
	struct found_key {
		fuse_ino_t dir;	  /* 0: none */
		uint64_t hash;	  /* hash of the key's name */
		bool was_refused; /* got ESTALE in another directory */
	} found;

	/* For keys/views.c: until this time, the thread's next open in keys/ is
	 * assumed to be the kernel's retry after ESTALE. */
	uint64_t reopen_until_ms;

	/* For keys/late.c: until this time, the thread's lookups of late_name
	 * in recover/ succeed (fuse 12). */
	uint64_t late_until_ms;
	char *late_name; /* freed with the record */

	/* For keys/draft.c: the sequence number and time of the thread's latest
	 * submission, and whether the kernel is retrying its open after ESTALE. */
	uint64_t draft_number, draft_ms;
	bool reopens_draft;

	/* For keys/queue_access.c: the queue that the thread made last, or 0. */
	uint32_t made_queue;

	/* For workarounds/. It is freed with the record. */
	struct tool *tool;

	UT_hash_handle hh; /* in tree->callers */
};

/* Look up the record of the thread tid. If there is none, caller_find() returns
 * NULL and caller_of() creates it. The pointer is valid until the next
 * tree_flush(). */
struct caller *caller_find(const struct tree *t, pid_t tid);
struct caller *caller_of(struct tree *t, pid_t tid);

/* Like fuse_reply_err(), but record that an ESTALE uses up the kernel's single
 * retry. Use this for every ESTALE that open(2), unlink(2) or rename(2) can
 * receive. */
void caller_reply_error(fuse_req_t req, int error);

bool caller_has_exited(const struct caller *c);
/* Free the records of threads that have exited. Does nothing until the table has
 * doubled in size since the last sweep. */
void caller_sweep(struct tree *t);
void caller_finish(struct tree *t);

#endif
