/* SPDX-License-Identifier: MIT */
#include "fs/vfs/trim.h"

#include <malloc.h>

/* Call malloc_trim() after TRIM_AFTER events, or after TRIM_AT_END events once a
 * burst is over. It blocks the loop for about 3 ms, whereas a single call after
 * 800,000 finished keys took 23 ms. */
#define TRIM_AFTER  65536
#define TRIM_AT_END 8192
#define IDLE_MS	    200 /* a burst is over after this long without events */
/* This many bytes of freed Raft log count as one event, but only at the end of a
 * burst. During a burst, new entries reuse that memory, and trimming would make the
 * kernel zero it again. */
#define LOG_BYTES_PER_EVENT 256

uint64_t trim_tick(struct trim *t, uint64_t n_events, uint64_t log_bytes,
		   uint64_t now_ms)
{
	uint64_t n = n_events - t->n_trimmed;
	uint64_t freed = log_bytes - t->log_bytes_trimmed;

	if (n_events + log_bytes != t->n_seen)
		t->burst_end_ms = now_ms + IDLE_MS;
	t->n_seen = n_events + log_bytes;
	if (n + freed / LOG_BYTES_PER_EVENT < TRIM_AT_END)
		return UINT64_MAX;
	if (n < TRIM_AFTER && now_ms < t->burst_end_ms)
		return t->burst_end_ms;
	t->n_trimmed = n_events;
	t->log_bytes_trimmed = log_bytes;
	malloc_trim(0);
	return UINT64_MAX;
}
