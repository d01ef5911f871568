/* SPDX-License-Identifier: MIT */
/* Returns free memory to the system. A batch of changes frees about as much
 * memory as its keys use, and the C library would otherwise retain it.
 *
 * Thread: the loop. */
#ifndef FS_VFS_TRIM_H
#define FS_VFS_TRIM_H

#include <stdint.h>

/* So many bytes of the log count as one event when a snapshot frees them. */
#define TRIM_EVENT_BYTES 256

/* Start from {0}. */
struct trim {
	uint64_t n_trimmed; /* events when memory was last returned */
	uint64_t n_seen;    /* events at the last tick */
	uint64_t calm_ms;   /* when the current burst counts as over */
};

/* Return memory if that is due. n_events counts all changes and announcements so
 * far. Returns when the next call is due. */
uint64_t trim_tick(struct trim *t, uint64_t n_events, uint64_t now_ms);

#endif
