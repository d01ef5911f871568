/* SPDX-License-Identifier: MIT */
/* Whether a quantity grows steadily, and when it will then reach a limit.
 *
 * It is sampled on three scales: of a minute, an hour and four days. On each,
 * its rate is the least growth in the last four intervals, so that one burst
 * foretells nothing. A short scale also looks only a short way ahead. An idle
 * quantity costs no timer. Pure: time is passed in. */
#ifndef FS_STATUS_TREND_H
#define FS_STATUS_TREND_H

#include <stdint.h>

#define TREND_SCALES  3
#define TREND_SAMPLES 5

/* All zeros is empty. */
struct trend {
	uint64_t value; /* the last one that was noted */
	struct trend_scale {
		uint64_t interval; /* of the newest sample: time / its length */
		uint64_t samples[TREND_SAMPLES]; /* the newest first */
		unsigned n;
	} scales[TREND_SCALES];
};

/* Record the quantity. Call it whenever that has changed. */
void trend_note(struct trend *t, uint64_t value, uint64_t now_ms);

/* Get in how many ms the quantity reaches limit; UINT64_MAX: that cannot be
 * foreseen. */
uint64_t trend_reaches_ms(const struct trend *t, uint64_t limit,
			  uint64_t now_ms);

#endif
