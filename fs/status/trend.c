/* SPDX-License-Identifier: MIT */
#include "fs/status/trend.h"

#include <string.h>

#include "gossip/base/duration.h"
#include "gossip/base/util.h"

static const struct {
	uint64_t interval_ms, horizon_ms;
} scales[TREND_SCALES] = {
	{15 * SECOND_MS, HOUR_MS},
	{15 * MINUTE_MS, 3 * DAY_MS},
	{DAY_MS, 7 * DAY_MS},
};

/* Record value as the sample of each interval that has begun since the last call. */
static void advance_scale(struct trend_scale *s, uint64_t interval,
			  uint64_t value)
{
	uint64_t n = s->interval != 0 ? interval - s->interval : 0;

	for (n = least(n, TREND_SAMPLES); n > 0; n--) {
		memmove(&s->samples[1], &s->samples[0],
			(TREND_SAMPLES - 1) * sizeof(*s->samples));
		s->samples[0] = value;
		s->n += s->n < TREND_SAMPLES;
	}
	s->interval = interval;
}

void trend_note(struct trend *t, uint64_t value, uint64_t now_ms)
{
	for (int i = 0; i < TREND_SCALES; i++)
		advance_scale(&t->scales[i], now_ms / scales[i].interval_ms + 1,
			      t->value);
	t->value = value;
}

/* Return the smallest increase between consecutive samples. Returns 0 if
 * samples are missing, or if value is further than that below the newest
 * one. */
static uint64_t min_growth(const struct trend_scale *s, uint64_t value)
{
	uint64_t growth = s->n == TREND_SAMPLES ? UINT64_MAX : 0;

	for (int i = 1; i < TREND_SAMPLES; i++) {
		uint64_t newer = s->samples[i - 1];

		growth = least(growth, newer - least(newer, s->samples[i]));
	}
	return value + growth >= s->samples[0] ? growth : 0;
}

uint64_t trend_reaches_ms(const struct trend *t, uint64_t limit,
			  uint64_t now_ms)
{
	struct trend now = *t;
	uint64_t room = limit - least(limit, t->value), first_ms = UINT64_MAX;

	trend_note(&now, t->value, now_ms);
	for (int i = 0; i < TREND_SCALES; i++) {
		uint64_t growth = min_growth(&now.scales[i], t->value);

		if (growth == 0)
			continue;
		double ms = (double)room / (double)growth *
			    (double)scales[i].interval_ms;

		if (ms <= (double)scales[i].horizon_ms)
			first_ms = least(first_ms, (uint64_t)ms);
	}
	return first_ms;
}
