/* SPDX-License-Identifier: MIT */
/* The witness of a log: a file beside it that says how far the log was flushed.
 * A log that ends earlier was put back from a copy, or its disk has dropped
 * what it had confirmed. Its server has forgotten promises, and must not vote
 * (holes 21).
 *
 *   name      DIR/flushed-SERVER-SEQ: the raft id, and a batch that was flushed;
 *             16 hex digits each
 *   contents  u64 the last batch that was flushed | u64 XXH3 of that |
 *             a chunk with the timeline (timeline.h) | u64 XXH3 of its bytes
 *
 * The contents are written after each flush of the log, and are not flushed
 * themselves: after a power failure they are behind the log, never ahead. The
 * name has a number, too, so that an older witness that is copied back with its
 * log lies beside the newer one, and does not replace it. The name follows the
 * log when that is opened or closed, and once a second while it grows.
 * The timeline is flushed only at the close; one that is torn is empty.
 *
 * Releases before 1.2.0 ignore the file. They only make the log longer.
 *
 * Thread: as the log. */
#ifndef RING_DISK_WITNESS_H
#define RING_DISK_WITNESS_H

#include <stdbool.h>
#include <stdint.h>

#include "ring/disk/timeline.h"

#define WITNESS_NAME_SIZE 48

struct witness {
	int dir_fd, fd; /* -1: there is no witness */
	uint64_t server;
	uint64_t named_ms; /* when it got its name */
	char name[WITNESS_NAME_SIZE];
};

#define WITNESS_NONE ((struct witness){.dir_fd = -1, .fd = -1})

/* Return whether a witness in dir has seen a batch after seq, or another log
 * than that of server. */
bool witness_contradicts(const char *dir, uint64_t server, uint64_t seq);

/* Begin to witness a log that nothing contradicts. A node must start on a full
 * disk, so a failure only leaves the log without one. */
void witness_open(struct witness *w, const char *dir, uint64_t server,
		  uint64_t seq);
/* Record that the batches up to seq are on disk. */
void witness_note(struct witness *w, uint64_t seq);
/* Read the timeline; zeros if there is none. */
void witness_read_timeline(const struct witness *w, struct timeline *out);
/* Replace the timeline. Thread: any one that has the descriptors. */
void witness_note_timeline(const struct witness *w, const struct timeline *h);
/* Record seq durably, and close the file. */
void witness_close(struct witness *w, uint64_t seq);
/* Close this thread's descriptors, as wal_leave(). */
void witness_leave(const struct witness *w);

/* Remove all witnesses in dir, durably. 0 or a negative errno. */
int witness_remove(const char *dir);

#endif
