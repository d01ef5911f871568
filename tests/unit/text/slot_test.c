/* SPDX-License-Identifier: MIT */
#include "fs/text/slot.h"

#include <time.h>

#include "fs/text/item.h"
#include "tests/unit/check.h"

#define SOME_S 1799118127 /* 2027-01-05T03:02:07Z */

static void check_item(uint64_t every_s, const char *want)
{
	char *item = slot_item("sync", slot_at(SOME_S, every_s));

	check(strcmp(item, want) == 0, "%s", item);
	free(item);
}

static void test_items(void)
{
	setenv("TZ", "NZST-12", 1);
	check_item(5, "sync@2027-01-05T03:02:05Z_5s");
	check_item(300, "sync@2027-01-05T03:00Z_5m");
	check_item(7200, "sync@2027-01-05T02:00Z_2h");
	check_item(86400, "sync@2027-01-05_1d");
	check_item(7 * 86400, "sync@2026-12-31_7d");
	ok("a slot is named in UTC, whatever the time zone is");
}

/* Start a line at these local minutes of each day of 2027 and 2028, as cron does:
 * one in an hour that is left out starts when that hour is over. */
static void check_crontab(const char *zone, int first, int step)
{
	uint64_t every_s = (uint64_t)step * 60, last_s = 0;

	setenv("TZ", zone, 1);
	for (int minute = first; minute < 2 * 365 * 1440; minute += step) {
		struct tm tm = {.tm_year = 127,
				.tm_mday = 1 + minute / 1440,
				.tm_min = minute % 1440,
				.tm_isdst = -1};
		time_t at = mktime(&tm);

		if (tm.tm_hour * 60 + tm.tm_min != minute % 1440)
			at -= tm.tm_min * 60;
		struct slot s = slot_of_caller((uint64_t)at, every_s);

		check(last_s == 0 || s.begin_s == last_s + every_s,
		      "%s, minute %d of day %d", zone, first, minute / 1440);
		last_s = s.begin_s;
	}
}

static void test_zones(void)
{
	static const char *const zones[] = {
		"CET-1CEST,M3.5.0,M10.5.0/3",
		"GMT0BST,M3.5.0/1,M10.5.0",
		"IST-1GMT0,M10.5.0,M3.5.0/1", /* winter is the exception */
		"EST5EDT,M3.2.0,M11.1.0",
		"NZST-12NZDT,M9.5.0,M4.1.0/3",
		"LHST-10:30LHDT-11,M10.1.0,M4.1.0",
		"IST-5:30"};

	for (size_t i = 0; i < sizeof(zones) / sizeof(zones[0]); i++) {
		for (int minute = 0; minute < 1440; minute += 60)
			check_crontab(zones[i], minute, 1440);
		check_crontab(zones[i], 60, 720);
	}
	check_int(slot_of_caller(SOME_S, 300).begin_s,
		  slot_at(SOME_S, 300).begin_s);
	ok("a daily cron job uses each slot exactly once, all year");
}

static void test_parsing(uint64_t seed)
{
	static const uint64_t units[] = {1, 60, 3600, 86400};
	char longest[ITEM_BYTES_MAX - SLOT_SUFFIX_MAX + 1] = "";
	const char *jobs[] = {"sync", "/usr/bin/a@b~c_d", longest};
	char room[ITEM_NAME_SIZE];

	memset(longest, 'x', sizeof(longest) - 1);
	for (int i = 0; i < 3000; i++) {
		uint64_t unit = units[check_random(&seed) % 4];
		uint64_t n =
			1 + check_random(&seed) % (SLOT_EVERY_MAX_S / unit);
		struct slot s = slot_at(check_random(&seed) % (SOME_S * 2ULL),
					n * unit);
		char *item = slot_item(jobs[i % 3], s);
		const char *name = item_name(item, room);
		struct slot got;

		check(item_flaw(item) == NULL, "%s", name);
		check(slot_parse(jobs[i % 3], name, &got), "%s", name);
		check_int(got.begin_s, s.begin_s);
		check_int(got.every_s, s.every_s);
		check(!slot_parse(jobs[(i + 1) % 3], name, &got), "%s", name);
		free(item);
	}
	ok("the name of a key gives its slot, for its own job only");
}

static void test_other_names(void)
{
	static const char *const others[] = {"sync",
					     "sync@",
					     "sync@_",
					     "sync@2027-01-05",
					     "sync@2027-01-05_0",
					     "sync@2027-01-05T03:01Z_5m",
					     "sync@1969-01-01_1d",
					     "sync@2027-02-30_1d"};
	struct slot got;

	for (size_t i = 0; i < sizeof(others) / sizeof(others[0]); i++)
		check(!slot_parse("sync", others[i], &got), "%s", others[i]);
	ok("malformed names are not parsed as slots");
}

int main(int argc, char **argv)
{
	test_items();
	test_zones();
	test_parsing(check_seed(argc, argv));
	test_other_names();
	return 0;
}
