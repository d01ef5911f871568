/* SPDX-License-Identifier: MIT */
/* Lets the kernel repeat an open for writing in events/, and never fails the repetition.
 *
 * The kernel locks an inode until an append is answered, so writers can share a flush only if
 * each has an alias of the log (vfs/alias.h). A LOOKUP does not tell its purpose, and a
 * watch on an alias would get no events. So only an OPEN can ask for an alias:
 *
 *   LOOKUP -> the log -> OPEN -> ESTALE -> LOOKUP -> an alias -> OPEN -> 0
 *
 * The kernel repeats a call only once (fuse 5). The thread is therefore recorded until its
 * next open or its exit, also across an upgrade. The record holds the log that the second
 * lookup has found, which can then be opened even if it was rotated or removed meanwhile.
 *
 * Thread: the loop. */
#ifndef FS_VALUES_EVENTS_RETRY_H
#define FS_VALUES_EVENTS_RETRY_H

#include "fs/vfs/dir.h"

/* It belongs to the struct caller of its thread. */
struct log_retry {
	pid_t tid;
	uint64_t log; /* the current log that its last lookup has found, or 0 */
	char topic[RING_NAME_MAX + 1]; /* the topic of that log */
	bool has_alias;		       /* that lookup got an alias */
	bool holds_log;		       /* false if the log is gone */
	/* The rest is private. */
	unsigned alias;
	uint64_t alias_until_ms;
};

/* Return whether the open of the thread tid is known to be a first try, given that the thread
 * has no record. */
bool log_retry_is_certain(struct tree *t, pid_t tid);

/* Record that the open of the thread tid is about to get ESTALE. */
void log_retry_begin(struct tree *t, pid_t tid);
/* Return the record of the thread tid, or NULL. */
struct log_retry *log_retry_find(struct tree *t, pid_t tid);
/* Free r, which may be NULL, and release its log. */
void log_retry_end(struct tree *t, struct log_retry *r);

/* For the struct dir of events/: defers_entry(), on_flush() and finish(). */
bool log_retry_on_lookup(fuse_req_t req, const struct node *at,
			 const char *name, uint64_t id);
uint64_t log_retry_sweep(struct tree *t, uint64_t now_ms);
void log_retry_finish(struct tree *t);

/* Hand the records over in an upgrade. */
void log_retry_save(struct tree *t, struct buf *out);
void log_retry_load(struct tree *t, struct bytes_in *in);

#endif
