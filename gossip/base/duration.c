/* SPDX-License-Identifier: MIT */
#include "gossip/base/duration.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <time.h>

#define DIGITS "0123456789"
/* The largest number before a unit. Even with this many of every unit, the total in
 * milliseconds fits into 64 bits. */
#define NUMBER_MAX UINT64_C(99999999999)
/* Only nine decimals are used. Further ones are below a millisecond, even for days. */
#define FRACTION_SCALE_MAX UINT64_C(1000000000)

static const struct unit {
	const char *name;
	uint64_t ms;
	const char *words[2]; /* aliases; a plural "s" is accepted */
} units[] = {{"d", DAY_MS, {"day"}},
	     {"h", HOUR_MS, {"hour", "hr"}},
	     {"m", MINUTE_MS, {"minute", "min"}},
	     {"s", SECOND_MS, {"second", "sec"}},
	     {"ms", 1, {"msec"}}};

#define N_UNITS (sizeof(units) / sizeof(units[0]))

/* The value is whole + fraction / scale. */
struct decimal {
	uint64_t whole;
	uint64_t fraction;
	uint64_t scale;
};

/* Parse a number at *at, and advance *at. Returns false if there is none, or if it
 * exceeds NUMBER_MAX. */
static bool take_decimal(const char **at, struct decimal *out)
{
	const char *p = *at;
	size_t n_digits = strspn(p, DIGITS);

	*out = (struct decimal){.scale = 1};
	for (size_t i = 0; i < n_digits; i++) {
		out->whole = out->whole * 10 + (uint64_t)(*p++ - '0');
		if (out->whole > NUMBER_MAX)
			return false;
	}
	size_t n_decimals = *p == '.' ? strspn(++p, DIGITS) : 0;
	for (size_t i = 0; i < n_decimals && out->scale < FRACTION_SCALE_MAX;
	     i++) {
		out->fraction = out->fraction * 10 + (uint64_t)(p[i] - '0');
		out->scale *= 10;
	}
	*at = p + n_decimals;
	return n_digits + n_decimals > 0;
}

static bool is_word(const char *name, size_t len, const char *word)
{
	return word != NULL && strlen(word) == len &&
	       memcmp(word, name, len) == 0;
}

/* Parse a unit at *at, and advance *at. Returns its length in milliseconds, or 0 if it
 * is unknown. */
static uint64_t take_unit(const char **at)
{
	const char *name = *at + strspn(*at, " ");
	size_t len = strcspn(name, DIGITS ". ");

	*at = name + len + strspn(name + len, " ");
	size_t singular = len - (len > 0 && name[len - 1] == 's');

	for (size_t i = 0; i < N_UNITS; i++)
		if (is_word(name, len, units[i].name) ||
		    is_word(name, singular, units[i].words[0]) ||
		    is_word(name, singular, units[i].words[1]))
			return units[i].ms;
	return 0;
}

static bool sum_terms(const char *text, uint64_t bare_ms, uint64_t *ms)
{
	bool is_bare = text[strspn(text, DIGITS ".")] == '\0';
	uint64_t last_unit_ms = UINT64_MAX;
	struct decimal n;

	*ms = 0;
	do {
		if (!take_decimal(&text, &n))
			return false;
		uint64_t unit_ms = is_bare ? bare_ms : take_unit(&text);
		/* Units must decrease. Reject a fraction of milliseconds, because a
		 * user who writes 1.5 probably means seconds. */
		if (unit_ms == 0 || unit_ms >= last_unit_ms ||
		    (unit_ms == 1 && n.scale > 1))
			return false;
		*ms += n.whole * unit_ms + n.fraction * unit_ms / n.scale;
		last_unit_ms = unit_ms;
	} while (*text != '\0');
	return true;
}

int duration_parse(const char *text, const struct duration_rule *rule,
		   uint64_t *ms, char why[GOSSIP_ERRMSG_SIZE])
{
	char min[DURATION_TEXT_SIZE];
	char max[DURATION_TEXT_SIZE];

	if (sum_terms(text, rule->bare_ms, ms) && *ms >= rule->min_ms &&
	    *ms <= rule->max_ms &&
	    (!rule->whole_seconds || *ms % SECOND_MS == 0))
		return 0;
	duration_format(rule->min_ms, min, sizeof(min));
	duration_format(rule->max_ms, max, sizeof(max));
	return gossip_refuse(why, -EINVAL,
			     "must be %s to %s%s (units: ms, s, m, h, d; a "
			     "bare number is in %s)",
			     min, max,
			     rule->whole_seconds ? ", in whole seconds" : "",
			     rule->bare_ms == 1 ? "ms" : "s");
}

void duration_format(uint64_t ms, char *out, size_t size)
{
	const struct unit *unit = units;

	while (ms % unit->ms != 0)
		unit++;
	snprintf(out, size, "%" PRIu64 "%s", ms / unit->ms,
		 ms == 0 ? "" : unit->name);
}

/* ---- Points in time ---- */

#define INSTANT_MAX_US UINT64_C(32503680000000000) /* the year 3000 */

/* If the text at *at matches form, in which "0" stands for any digit, parse it into tm
 * with the strptime(3) format, and advance *at. */
static bool take_form(const char **at, const char *form, const char *format,
		      struct tm *tm)
{
	size_t n = 0;

	for (; form[n] != '\0'; n++) {
		bool is_digit = (*at)[n] >= '0' && (*at)[n] <= '9';

		if (form[n] == '0' ? !is_digit : (*at)[n] != form[n])
			return false;
	}
	if (strptime(*at, format, tm) != *at + n)
		return false;
	*at += n;
	return true;
}

static uint64_t fraction_us(const struct decimal *d)
{
	return d->fraction * 1000000 / d->scale;
}

/* Parse an optional time zone into zone->tm_gmtoff. Returns the text after it, or NULL
 * if it is invalid. */
static const char *take_zone(const char *at, struct tm *zone)
{
	const char *name = at + strspn(at, " ");

	if (strcasecmp(name, "UTC") == 0 || strcasecmp(name, "GMT") == 0)
		return name + strlen(name);
	return *at == '\0' ? at : strptime(at, "%z", zone);
}

static bool parse_date(const char *at, uint64_t *us)
{
	struct decimal part = {.scale = 1};
	struct tm tm = {.tm_isdst = -1};
	struct tm zone = {0};

	/* Reject 2036-12-27-09:00. It would parse as a date with a zone, but the user
	 * probably means a time of day. */
	if (!take_form(&at, "0000-00-00", "%F", &tm) || *at == '-')
		return false;
	if ((take_form(&at, "T00:00", "T%R", &tm) ||
	     take_form(&at, " 00:00", " %R", &tm) ||
	     take_form(&at, "T0:00", "T%R", &tm) ||
	     take_form(&at, " 0:00", " %R", &tm)) &&
	    take_form(&at, ":00", ":%S", &tm) && *at == '.' &&
	    !take_decimal(&at, &part))
		return false;
	const char *end = take_zone(at, &zone);
	struct tm day = {.tm_year = tm.tm_year,
			 .tm_mon = tm.tm_mon,
			 .tm_mday = tm.tm_mday};

	timegm(&day); /* turns February 30 into a day of March */
	if (end == NULL || *end != '\0' || day.tm_mon != tm.tm_mon)
		return false;
	time_t s = *at == '\0' ? mktime(&tm) : timegm(&tm) - zone.tm_gmtoff;

	*us = (uint64_t)s * 1000000 + fraction_us(&part);
	return s >= 0;
}

/* Return whether digits has the form 20YYMMDD. Read as seconds, such a date would be in
 * 1970, and a job would start immediately. */
static bool looks_like_date(const char *digits)
{
	unsigned long n = strtoul(digits, NULL, 10);

	return strlen(digits) == 8 && n / 1000000 == 20 &&
	       n / 100 % 100 - 1 < 12 && n % 100 - 1 < 31;
}

int instant_parse(const char *text, uint64_t now_us, uint64_t *us,
		  char why[GOSSIP_ERRMSG_SIZE])
{
	const char *rest = text + 1;
	struct decimal seconds = {.scale = 1};
	bool is_valid = false;
	uint64_t ms = 0, most_us = INSTANT_MAX_US;

	if (text[0] == '+') {
		most_us |= now_us & INSTANT_RELATIVE;
		is_valid = sum_terms(rest, SECOND_MS, &ms);
		*us = ms < INSTANT_MAX_US / 1000 ? now_us + ms * 1000
						 : UINT64_MAX;
	} else if (text[0] == '@') {
		is_valid = take_decimal(&rest, &seconds) && *rest == '\0';
		*us = seconds.whole * 1000000 + fraction_us(&seconds);
		if (is_valid && looks_like_date(text + 1))
			return gossip_refuse(
				why, -EINVAL,
				"must be seconds since 1970 after "
				"an @; write a date as 2027-01-05");
	} else {
		is_valid = parse_date(text, us);
	}
	if (is_valid && *us < most_us)
		return 0;
	return gossip_refuse(
		why, -EINVAL,
		"must be a time from 1970 to 2999, such as +10m, "
		"2027-01-05T03:00Z, '2027-01-05 03:00' or @1799118000");
}

const char *duration_round(double seconds, char out[DURATION_TEXT_SIZE])
{
	static const struct {
		double seconds;
		const char *name;
	} steps[] = {{86400, "d"}, {3600, "h"}, {60, "min"}, {1, "s"}};
	size_t i = 0;

	while (i < 3 && seconds < 2 * steps[i].seconds)
		i++;
	snprintf(out, DURATION_TEXT_SIZE, "%.0f %s", seconds / steps[i].seconds,
		 steps[i].name);
	return out;
}
