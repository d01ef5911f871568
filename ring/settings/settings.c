/* SPDX-License-Identifier: MIT */
/* The settings of the whole cluster: their names, allowed values and
 * defaults. */
#include "ring/settings/settings.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gossip/base/duration.h"
#include "gossip/base/util.h"

#define DAY_S 86400

_Static_assert(sizeof(struct ring_settings) ==
		       RING_N_SETTINGS * sizeof(uint32_t),
	       "");

const struct ring_setting ring_setting_names[RING_N_SETTINGS] = {
	{"vnodes", "vnodes"},
	{"claims", "claims"},
	{"lease", "lease_ms"},
	{"calm", "calm_ms"},
	{"max-attempts", "max_attempts"},
	{"handover-timeout", "handover_timeout_ms"},
	{"keep", "keep_s"},
};

/* How users write a value. */
enum form {
	NUMBER,
	MILLISECONDS,
	POWER,	 /* a power of two */
	CLAIMS,	 /* `owner` or `any` */
	SECONDS, /* kept in milliseconds; 0 is `never` */
	TIME,	 /* kept in seconds: 90, 15m, 12h, 7d */
};

static const struct rule {
	enum form form;
	uint32_t min, max, usual;
} rules[RING_N_SETTINGS] = {
	{POWER, 16, 65536, 4096},
	{CLAIMS, RING_CLAIMS_OWNER, RING_CLAIMS_ANY, RING_CLAIMS_ANY},
	{MILLISECONDS, RING_LEASE_LEAST_MS, RING_LEASE_MOST_MS, 10000},
	{MILLISECONDS, 0, 600000, 500},
	{NUMBER, 1, 65535, 5},
	{SECONDS, 0, 4000000000, 0},
	{TIME, 0, 36500u * DAY_S, RING_KEEP_S},
};

uint32_t ring_setting_get(const struct ring_settings *s, size_t i)
{
	uint32_t value;

	memcpy(&value, (const char *)s + i * sizeof(value), sizeof(value));
	return value;
}

void ring_setting_set(struct ring_settings *s, size_t i, uint32_t value)
{
	memcpy((char *)s + i * sizeof(value), &value, sizeof(value));
}

bool ring_setting_is_valid(size_t i, uint32_t value)
{
	const struct rule *r = &rules[i];

	return value >= r->min && value <= r->max &&
	       (r->form != POWER || (value & (value - 1)) == 0) &&
	       (r->form != SECONDS || value % 1000 == 0);
}

struct ring_settings ring_settings_wanted(const struct ring_settings *asked)
{
	struct ring_settings s = *asked;

	for (size_t i = 0; i < RING_N_SETTINGS; i++)
		if (ring_setting_get(&s, i) == RING_UNSET)
			ring_setting_set(&s, i, rules[i].usual);
	return s;
}

/* ---- Texts ---- */

void ring_setting_text(size_t i, uint32_t value, char out[RING_SETTING_SIZE])
{
	enum form form = rules[i].form;

	if (form == CLAIMS)
		snprintf(out, RING_SETTING_SIZE, "%s",
			 value == RING_CLAIMS_ANY ? "any" : "owner");
	else if (form == SECONDS && value == 0)
		snprintf(out, RING_SETTING_SIZE, "never");
	else if (form == TIME)
		duration_format(value * SECOND_MS, out, RING_SETTING_SIZE);
	else
		snprintf(out, RING_SETTING_SIZE, "%" PRIu32,
			 form == SECONDS ? value / 1000 : value);
}

static int parse_number(size_t i, const char *text, uint32_t *value,
			char why[RING_ERRMSG_SIZE])
{
	const struct rule *r = &rules[i];
	size_t n = strspn(text, "0123456789");

	*value = (uint32_t)least(strtoull(text, NULL, 10), RING_UNSET);
	if (n > 0 && text[n] == '\0' && ring_setting_is_valid(i, *value))
		return 0;
	return gossip_refuse(why, -EINVAL, "must be %s%" PRIu32 " to %" PRIu32,
			     r->form == POWER ? "a power of two, " : "", r->min,
			     r->max);
}

static int parse_duration(const struct rule *r, const char *text,
			  uint32_t *value, char why[RING_ERRMSG_SIZE])
{
	uint64_t kept_in_ms = r->form == TIME ? SECOND_MS : 1, ms;
	struct duration_rule rule = {
		.bare_ms = r->form == MILLISECONDS ? 1 : SECOND_MS,
		.min_ms = r->form == SECONDS ? SECOND_MS : r->min * kept_in_ms,
		.max_ms = r->max * kept_in_ms,
		.whole_seconds = r->form != MILLISECONDS};
	int rc = duration_parse(text, &rule, &ms, why);

	if (rc == 0)
		*value = (uint32_t)(ms / kept_in_ms);
	else if (r->form == SECONDS)
		snprintf(why + strlen(why), RING_ERRMSG_SIZE - strlen(why),
			 ", or never");
	return rc;
}

int ring_setting_parse(size_t i, const char *text, uint32_t *value,
		       char why[RING_ERRMSG_SIZE])
{
	enum form form = rules[i].form;

	if (form == NUMBER || form == POWER)
		return parse_number(i, text, value, why);
	if (form == CLAIMS && strcasecmp(text, "any") == 0)
		*value = RING_CLAIMS_ANY;
	else if (form == CLAIMS && strcasecmp(text, "owner") == 0)
		*value = RING_CLAIMS_OWNER;
	else if (form == CLAIMS)
		return gossip_refuse(why, -EINVAL, "must be owner or any");
	else if (form == SECONDS && strcasecmp(text, "never") == 0)
		*value = 0;
	else
		return parse_duration(&rules[i], text, value, why);
	return 0;
}

int ring_settings_agree(const struct ring_settings *asked,
			const struct ring_settings *in_force,
			char errmsg[RING_ERRMSG_SIZE])
{
	struct ring_settings fixed = *asked;

	fixed.lease_ms = RING_UNSET;
	for (size_t i = 0; i < RING_N_SETTINGS; i++) {
		const char *option = ring_setting_names[i].option;
		uint32_t a = ring_setting_get(&fixed, i);
		uint32_t b = ring_setting_get(in_force, i);
		char text_a[RING_SETTING_SIZE], text_b[RING_SETTING_SIZE];

		if (a == RING_UNSET || a == b)
			continue;
		ring_setting_text(i, a, text_a);
		ring_setting_text(i, b, text_b);
		snprintf(errmsg, RING_ERRMSG_SIZE,
			 "--%s %s was given, but this cluster was started with "
			 "--%s %s, which cannot be changed; leave the option "
			 "out",
			 option, text_a, option, text_b);
		return -EINVAL;
	}
	return 0;
}
