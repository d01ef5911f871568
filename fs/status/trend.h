/* SPDX-License-Identifier: MIT */
/* Detects steady growth of a quantity, and predicts when it reaches a limit.
 *
 * The quantity is sampled on three time scales: a minute, an hour and four
 * days. The rate on each scale is the smallest growth in the last four
 * intervals, so a single burst is ignored. Shorter scales predict less far
 * ahead. An idle quantity needs no timer. Pure: time is passed in. */
#ifndef FS_STATUS_TREND_H
#define FS_STATUS_TREND_H

#include <stdint.h>

#define TREND_SCALES  3
#define TREND_SAMPLES 5

/* All zeros is empty. */
struct trend {
	uint64_t value; /* the last value passed to trend_note() */
	struct trend_scale {
		uint64_t interval; /* number of the newest interval */
		uint64_t samples[TREND_SAMPLES]; /* the newest first */
		unsigned n;
	} scales[TREND_SCALES];
};

/* Record the quantity. Call it whenever that has changed. */
void trend_note(struct trend *t, uint64_t value, uint64_t now_ms);

/* Return the predicted time in ms until the quantity reaches limit, or UINT64_MAX
 * if it is not growing steadily or the limit is too far off. */
uint64_t trend_reaches_ms(const struct trend *t, uint64_t limit,
			  uint64_t now_ms);

#endif
