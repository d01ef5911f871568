/* SPDX-License-Identifier: MIT */
#include "gossip/base/duration.h"

#include <errno.h>
#include <string.h>

#include "tests/unit/check.h"

static const struct duration_rule in_ms = {.bare_ms = 1, .max_ms = UINT64_MAX};
static const struct duration_rule in_s = {.bare_ms = SECOND_MS,
					  .max_ms = UINT64_MAX};
static char why[GOSSIP_ERRMSG_SIZE];

/* Return the milliseconds, or -EINVAL. */
static long long parse(const char *text, const struct duration_rule *rule)
{
	uint64_t ms;
	int rc = duration_parse(text, rule, &ms, why);

	return rc < 0 ? rc : (long long)ms;
}

static void test_units(void)
{
	static const struct {
		const char *text;
		long long ms;
	} good[] = {{"250ms", 250},	{"5s", 5000},	   {"5m", 300000},
		    {"2h", 7200000},	{"7d", 604800000}, {"1.5s", 1500},
		    {"1h30m", 5400000}, {"1m 5 s", 65000}, {"0s", 0},
		    {"1m500ms", 60500}, {".25h", 900000}};

	for (size_t i = 0; i < sizeof(good) / sizeof(good[0]); i++) {
		check_int(parse(good[i].text, &in_ms), good[i].ms);
		check_int(parse(good[i].text, &in_s), good[i].ms);
	}
	ok("a duration with units means the same for every option");
}

static void test_bare_numbers(void)
{
	check_int(parse("5", &in_ms), 5);
	check_int(parse("5", &in_s), 5000);
	check_int(parse("0.3", &in_s), 300);
	check_int(parse("2.", &in_s), 2000);
	check_int(parse("0.333333333333333333333333", &in_s), 333);
	check_int(parse("1.5", &in_ms), -EINVAL);
	ok("a bare number has the unit of its option");
}

static void test_malformed(void)
{
	static const char *const bad[] = {"",
					  "s",
					  ".",
					  "-1",
					  "+1",
					  "1e3",
					  "0x10",
					  "5M",
					  "5mi",
					  "4w",
					  "1h30",
					  "30m1h",
					  "1s1s",
					  "1,5s",
					  "1.2.3",
					  "1 2",
					  "1.5ms",
					  "18446744073709551617",
					  "213503982335d"};

	for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++)
		check(parse(bad[i], &in_s) == -EINVAL, "'%s'", bad[i]);
	ok("a malformed duration is refused, and a huge number does not wrap "
	   "around");
}

static void test_range(void)
{
	const struct duration_rule ttl = {SECOND_MS, 3000, HOUR_MS, true};

	check_int(parse("3000ms", &ttl), 3000);
	check_int(parse("60m", &ttl), 3600000);
	check_int(parse("2", &ttl), -EINVAL);
	check_int(parse("1h1s", &ttl), -EINVAL);
	check_int(parse("3.5s", &ttl), -EINVAL);
	check(strcmp(why, "must be 3s to 1h, in whole seconds (units: ms, s, "
			  "m, h, d; a bare number is in s)") == 0,
	      "%s", why);
	ok("the error message states the valid range and units");
}

/* Return the microseconds, or -EINVAL. */
static long long instant(const char *text)
{
	uint64_t us = 0;
	int rc = instant_parse(text, 5000000, &us, why);

	return rc < 0 ? rc : (long long)us;
}

static void test_instants(void)
{
	static const char *const wrong[] = {"",
					    "+",
					    "@",
					    "10m",
					    "+-1s",
					    "@1x",
					    "@-1",
					    "tomorrow",
					    "2027-1-5",
					    "2027-02-30",
					    "2027-13-01",
					    "2027-01-05T24:00",
					    "2027-01-05T03",
					    "2036-12-27-09:00",
					    "2036-12-27-0900",
					    "2027-01-05 03:00 CET",
					    "2027-01-05T03:00Zx",
					    "1969-12-31T00:00Z",
					    "3000-01-02",
					    "+99999999999d"};
	const long long three = 1799118000000000;

	setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3", 1);
	check_int(instant("+10m"), 605000000);
	check_int(instant("+2"), 7000000);
	check_int(instant("@1799118000.25"), three + 250000);
	check_int(instant("2027-01-05T03:00Z"), three);
	check_int(instant("2027-01-05T03:00:01.5Z"), three + 1500000);
	check_int(instant("2027-01-05T05:30+02:30"), three);
	check_int(instant("2027-01-04 22:00:00 -0500"), three);
	check_int(instant("2027-01-05 04:00"), three);
	check_int(instant("2027-01-05 4:00"), three);
	check_int(instant("2027-01-05 3:00:00 UTC"), three);
	check_int(instant("2027-01-05 UTC"), instant("2027-01-05Z"));
	check_int(instant("+1 hour 2 mins 3sec"), instant("+1h2m3s"));
	check_int(instant("2027-01-05"), three - 4 * 3600000000LL);
	check_int(instant("2027-07-05 04:00"), instant("2027-07-05T02:00Z"));
	for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++)
		check(instant(wrong[i]) == -EINVAL, "'%s'", wrong[i]);
	ok("a point in time is relative, in seconds, or a date in some zone");
}

int main(void)
{
	test_units();
	test_bare_numbers();
	test_malformed();
	test_range();
	test_instants();
	return 0;
}
