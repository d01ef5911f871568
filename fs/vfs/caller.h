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

/* Why an open(2) has got ESTALE, and so how to answer the kernel's retry. A thread is in one
 * system call at a time, so the latest reason replaces that of an earlier call. */
enum reopen_kind : uint8_t {
	REOPEN_NONE,
	/* For keys/views.c: a file of keys/ has gone. Do not catch up again. */
	REOPEN_KEY,
	/* For keys/late.c: lookups of the name in recover/ succeed (fuse 12). */
	REOPEN_LATE,
	/* For keys/draft.c: lookups in submit/ miss, so that a file is created. */
	REOPEN_DRAFT,
};

struct caller {
	pid_t tid;

	/* After ESTALE, the kernel retries the system call, but only once (fuse 5). This is set
	 * together with any of reopen, retry, log_retry and found, and can outlast them. */
	bool has_retried; /* got ESTALE since it last changed a key */

	struct reopen {
		enum reopen_kind kind;
		uint64_t until_ms;
		char *name; /* for REOPEN_LATE; freed with the record */
	} reopen;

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

	/* For keys/draft.c: the sequence number and time of the thread's latest submission. */
	uint64_t draft_number, draft_ms;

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

/* If on, record that the open of the thread tid gets ESTALE for this reason. Otherwise end
 * such a record, and leave one of another kind. */
void caller_set_reopen(struct tree *t, pid_t tid, enum reopen_kind kind,
		       bool on);
/* Return whether the thread tid has such a record, which has not expired. */
bool caller_reopens(const struct tree *t, pid_t tid, enum reopen_kind kind);

bool caller_has_exited(const struct caller *c);
/* Free the records of threads that have exited. Does nothing until the table has
 * doubled in size since the last sweep. */
void caller_sweep(struct tree *t);
void caller_finish(struct tree *t);

#endif
