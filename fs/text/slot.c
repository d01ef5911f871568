/* SPDX-License-Identifier: MIT */
#include "fs/text/slot.h"

#include <stdio.h>
#include <time.h>

#include "gossip/base/duration.h"
#include "fs/text/item.h"
#include "gossip/base/util.h"

#define HOUR_S 3600
#define SKEW_S 300 /* tolerated clock skew between callers */
#define WEEK_S (7 * 86400)

static long utc_offset_s(time_t when)
{
	struct tm tm = {0};

	localtime_r(&when, &tm);
	return tm.tm_gmtoff;
}

/* Return the daylight saving shift: the current UTC offset minus the lowest one
 * of the past year. tm_isdst does not give the amount, and some zones set it in
 * winter. */
static uint64_t dst_shift_s(time_t now)
{
	long offset = utc_offset_s(now), standard = offset;

	for (time_t week = 1; week <= 52; week++) {
		long then = utc_offset_s(now - week * WEEK_S);

		standard = then < standard ? then : standard;
	}
	return (uint64_t)(offset - standard);
}

struct slot slot_of_caller(uint64_t now_s, uint64_t every_s)
{
	tzset();
	if (every_s > HOUR_S)
		now_s += dst_shift_s((time_t)now_s);
	return slot_at(now_s, every_s);
}

bool slot_is_used_up(uint64_t now_s, uint64_t every_s, uint64_t created_s)
{
	return created_s + SKEW_S < now_s &&
	       slot_of_caller(created_s, every_s).begin_s <
		       slot_of_caller(now_s, every_s).begin_s;
}

static const char *time_format_for(uint64_t every_s)
{
	if (every_s % 60 != 0)
		return "%Y-%m-%dT%H:%M:%SZ";
	return every_s % 86400 != 0 ? "%Y-%m-%dT%H:%MZ" : "%Y-%m-%d";
}

void slot_format(struct slot s, char out[SLOT_TEXT_SIZE])
{
	time_t begin = (time_t)s.begin_s;
	struct tm tm = {0};

	gmtime_r(&begin, &tm);
	if (strftime(out, SLOT_TEXT_SIZE, time_format_for(s.every_s), &tm) == 0)
		out[0] = '\0';
}

char *slot_item(const char *job, struct slot s)
{
	char begin[SLOT_TEXT_SIZE], every[DURATION_TEXT_SIZE];

	slot_format(s, begin);
	duration_format(s.every_s * SECOND_MS, every, sizeof(every));
	return xasprintf("%s@%s_%s", job, begin, every);
}

char *slot_retirement(const char *job, struct slot s)
{
	char *run = slot_item(job, s),
	     *item = xasprintf("%s" SLOT_RETIRED, run);

	free(run);
	return item;
}

/* Parse the START_LENGTH that follows the '@' in a key name. Ignore the
 * "~DIGEST" that item_name() may have appended. */
static bool parse_suffix(const char *suffix, struct slot *out)
{
	static const struct duration_rule rule = {
		SECOND_MS, SECOND_MS, SLOT_EVERY_MAX_S * SECOND_MS, true};
	char begin[SLOT_TEXT_SIZE], every[SLOT_TEXT_SIZE];
	char why[GOSSIP_ERRMSG_SIZE];
	struct tm tm = {0};
	uint64_t every_ms;

	if (sscanf(suffix, "%23[^_]_%23[^~]", begin, every) != 2 ||
	    duration_parse(every, &rule, &every_ms, why) < 0 ||
	    strptime(begin, time_format_for(every_ms / SECOND_MS), &tm) == NULL)
		return false;
	time_t begin_s = timegm(&tm);

	*out = slot_at((uint64_t)begin_s, every_ms / SECOND_MS);
	return begin_s >= 0;
}

bool slot_parse(const char *job, const char *name, struct slot *out)
{
	const char *at = strrchr(name, '@');
	char room[ITEM_NAME_SIZE];

	if (at == NULL || !parse_suffix(at + 1, out))
		return false;
	char *item = slot_item(job, *out);
	bool is_its = strcmp(item_name(item, room), name) == 0;

	free(item);
	return is_its;
}
