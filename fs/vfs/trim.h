/* SPDX-License-Identifier: MIT */
/* Returns free memory to the system. A batch of changes frees about as much
 * memory as its keys use, and the C library would otherwise retain it.
 *
 * Thread: the loop. */
#ifndef FS_VFS_TRIM_H
#define FS_VFS_TRIM_H

#include <stdint.h>

/* Initialize with {0}. */
struct trim {
	uint64_t n_trimmed; /* event count when memory was last released */
	uint64_t log_bytes_trimmed; /* log_bytes at that time */
	uint64_t n_seen;	    /* n_events + log_bytes at the last tick */
	uint64_t burst_end_ms;	    /* when the current burst counts as over */
};

/* Call malloc_trim() if there was enough activity since the last time. n_events is
 * the running total of key changes and inotify events, and log_bytes that of the
 * Raft log bytes freed by snapshots. Returns the deadline for the next call. */
uint64_t trim_tick(struct trim *t, uint64_t n_events, uint64_t log_bytes,
		   uint64_t now_ms);

#endif
