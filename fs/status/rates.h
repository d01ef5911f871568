/* SPDX-License-Identifier: MIT */
/* Successful keys per second for each queue, averaged over the last minute. The
 * log has only totals, so each daemon measures the time itself. An idle queue
 * needs no timer. Pure: time is passed in. */
#ifndef FS_STATUS_RATES_H
#define FS_STATUS_RATES_H

#include <stdint.h>

/* All zeros is empty. */
struct rates {
	struct rate *by_queue;
};

void rates_finish(struct rates *all);

/* Record a queue's total of keys that have succeeded. Call it at each change of
 * the queue; the first call only sets the base. */
void rates_note(struct rates *all, uint32_t queue, uint64_t total,
		uint64_t now_ms);

/* Forget a queue that was removed. */
void rates_forget(struct rates *all, uint32_t queue);

/* Get the keys per second. Work that began less than a minute ago is averaged
 * since then. */
double rates_get(const struct rates *all, uint32_t queue, uint64_t now_ms);

#endif
