/* SPDX-License-Identifier: MIT */
/* Returns free memory to the system. A batch of changes frees about as much
 * memory as its keys use, and the C library would otherwise retain it.
 *
 * Thread: the loop. */
#ifndef FS_VFS_TRIM_H
#define FS_VFS_TRIM_H

#include <stdint.h>

/* Start from {0}. */
struct trim {
	uint64_t n_trimmed; /* event count when memory was last released */
	uint64_t log_bytes_trimmed; /* log_bytes at that time */
	uint64_t n_seen;	    /* n_events + log_bytes at the last tick */
	uint64_t calm_ms;	    /* when the current burst counts as over */
};

/* Return memory if that is due. n_events counts all changes and announcements so
 * far, and log_bytes the log entries that snapshots have freed.
 * Returns when the next call is due. */
uint64_t trim_tick(struct trim *t, uint64_t n_events, uint64_t log_bytes,
		   uint64_t now_ms);

#endif
