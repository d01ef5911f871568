/* SPDX-License-Identifier: MIT */
/* A witness is a file next to the log that records how far the log was synced.
 * A log that ends earlier was restored from a copy, or its disk lost synced
 * writes. Its server may have forgotten votes and acknowledgements, and must
 * not vote (rule 21).
 *
 *   name      DIR/flushed-SERVER-SEQ: the raft id, and a batch that was flushed;
 *             16 hex digits each
 *   contents  u64 the last batch that was flushed | u64 XXH3 of that |
 *             a chunk with the timeline (timeline.h) | u64 XXH3 of its bytes
 *
 * The contents are written after each sync of the log, but are not synced
 * themselves. After a power failure they can be behind the log, but never
 * ahead. The name also has a batch number, so that restoring an old copy does
 * not overwrite the newer witness. The file is renamed when the log is opened
 * or closed, and once a second while the log grows. The timeline is synced only
 * on close, and a torn timeline reads as empty.
 *
 * Releases before 1.2.0 ignore the file. That is safe, because they only make
 * the log longer.
 *
 * Thread: the one that writes the log (wal.h). */
#ifndef RING_DISK_WITNESS_H
#define RING_DISK_WITNESS_H

#include <stdint.h>

#include "ring/disk/timeline.h"

#define WITNESS_NAME_SIZE 48

struct witness {
	int dir_fd, fd; /* -1: there is no witness */
	uint64_t server;
	uint64_t named_ms; /* time of the last rename */
	char name[WITNESS_NAME_SIZE];
};

#define WITNESS_NONE ((struct witness){.dir_fd = -1, .fd = -1})

/* Return whether a witness in dir shows that the log was replaced or rolled back: it
 * has a Raft id other than server, or a batch number above seq. */
bool witness_contradicts(const char *dir, uint64_t server, uint64_t seq);

/* Open the witness of a log for which witness_contradicts() has returned false. On
 * failure the log has no witness, because a node must be able to start on a full disk. */
void witness_open(struct witness *w, const char *dir, uint64_t server,
		  uint64_t seq);
/* Record that the batches up to seq are on disk. */
void witness_note(struct witness *w, uint64_t seq);
/* Read the stored timeline. *out is zeroed if it is missing or damaged. */
void witness_read_timeline(const struct witness *w, struct timeline *out);
/* The same for the witness in dir, without opening its log. */
void witness_find_timeline(const char *dir, struct timeline *out);
/* Overwrite the stored timeline, without syncing. Thread: any whose descriptor table
 * has w->fd. */
void witness_note_timeline(const struct witness *w, const struct timeline *h);
/* Record seq durably, and close the file. */
void witness_close(struct witness *w, uint64_t seq);
/* Close the descriptors of w in this thread's descriptor table only. Threads with
 * another table can still use w; see wal_leave(). */
void witness_leave(const struct witness *w);

/* Remove all witnesses in dir, durably. 0 or a negative errno. */
int witness_remove(const char *dir);

#endif
