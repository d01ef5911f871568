/* SPDX-License-Identifier: MIT */
/* Durations as people write them: 500ms, 1.5s, 5m, 1h30m, 7d. Every option that
 * takes a time is parsed here. */
#ifndef GOSSIP_BASE_DURATION_H
#define GOSSIP_BASE_DURATION_H

#include <stddef.h>
#include <stdint.h>

#include "gossip/base/util.h"

#define SECOND_MS UINT64_C(1000)
#define MINUTE_MS (60 * SECOND_MS)
#define HOUR_MS	  (60 * MINUTE_MS)
#define DAY_MS	  (24 * HOUR_MS)

/* Bytes for the text of any duration, NUL included. */
#define DURATION_TEXT_SIZE 24

/* The range and the default unit of one option's duration. */
struct duration_rule {
	uint64_t bare_ms; /* default unit: 1 or SECOND_MS */
	uint64_t min_ms;
	uint64_t max_ms;
	bool whole_seconds;
};

/* Parse a bare number, or numbers with the units d, h, m, s and ms, in this
 * order. A number may have a fraction, unless it counts milliseconds.
 *
 * Returns 0, or -EINVAL with a message "must be ..." in why. */
int duration_parse(const char *text, const struct duration_rule *rule,
		   uint64_t *ms, char why[GOSSIP_ERRMSG_SIZE]);

/* Format ms in the largest unit that divides it, such as "90s" or "2h". Zero is "0". */
void duration_format(uint64_t ms, char *out, size_t size);

/* Format a rounded duration for display: 90 s, 5 min, 30 h, 3 d. Returns out. */
const char *duration_round(double seconds, char out[DURATION_TEXT_SIZE]);

/* Pass this as now_us of instant_parse() to keep relative times unresolved. The result
 * for +10m is then the duration with this bit set. */
#define INSTANT_RELATIVE (UINT64_C(1) << 63)

/* Parse a point in time into microseconds since the epoch:
 *
 *   +10m                    a duration after now_us
 *   @1799118000.5           seconds since the epoch
 *   2027-01-05T03:00:00Z    ISO 8601; the time, or its seconds, may be left out,
 *                           and a blank may stand for T. The zone is Z, +01:00
 *                           or +0100; without one, the time is local
 *
 * Returns 0, or -EINVAL with a message "must be ..." in why. */
int instant_parse(const char *text, uint64_t now_us, uint64_t *us,
		  char why[GOSSIP_ERRMSG_SIZE]);

#endif
