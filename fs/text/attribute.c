/* SPDX-License-Identifier: MIT */
#include "fs/text/attribute.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "gossip/base/duration.h"

#define WORD_BYTES_MAX 64 /* longest flag, priority or time */

#define SHOWN(which, word, listing, flags)                                     \
	{.name = (word), .id = ATTRIBUTE_##which, .traits = (flags)},
#define GIVEN(which, word, listing, flags, kind, member, sets, level, ...)     \
	{word,                                                                 \
	 ATTRIBUTE_##which,                                                    \
	 flags,                                                                \
	 KIND_##kind,                                                          \
	 FIELD_MEMBER(struct ring_args, member),                               \
	 sets,                                                                 \
	 level},

const struct attribute attribute_table[] = {ATTRIBUTES(SHOWN, GIVEN)};

const struct attribute *attribute_find(const char *name)
{
	for (size_t i = 0; i < N_ATTRIBUTES; i++)
		if (strcmp(name, attribute_table[i].name) == 0)
			return &attribute_table[i];
	return NULL;
}

const struct attribute *attribute_next_given(const struct attribute *a)
{
	for (size_t i = a != NULL ? a->id + 1 : 0; i < N_ATTRIBUTES; i++)
		if (attribute_table[i].kind != KIND_NONE)
			return &attribute_table[i];
	return NULL;
}

/* ---- From text ---- */

static int parse_flag(const char *s, uint8_t *flag, char *why)
{
	if (strcmp(s, "0") != 0 && strcmp(s, "1") != 0)
		return gossip_refuse(why, -EINVAL, "must be 0 or 1");
	*flag = s[0] == '1';
	return 0;
}

static int parse_priority(const char *s, int16_t *priority, char *why)
{
	char *end = NULL;
	long n = strtol(s, &end, 10);

	if (end == s || *end != '\0' || n < -RING_PRIORITY_MAX ||
	    n > RING_PRIORITY_MAX)
		return gossip_refuse(why, -EINVAL, "must be -1000 to 1000");
	*priority = (int16_t)n;
	return 0;
}

static int parse_time(const char *s, uint64_t *out_us, char *why)
{
	uint64_t us = 0;

	if (*s != '\0' && instant_parse(s, INSTANT_RELATIVE, &us, why) != 0)
		return -EINVAL;
	*out_us = us;
	return 0;
}

static int parse_name(struct span text, struct ring_bytes *name, char *why)
{
	if (text.len > RING_NAME_MAX)
		return gossip_refuse(why, -EINVAL, "must be at most %d bytes",
				     RING_NAME_MAX);
	if (text.len > 0 && memchr(text.at, '\n', text.len) != NULL)
		return gossip_refuse(why, -EINVAL, "must have no newline");
	*name = (struct ring_bytes){text.at, text.len};
	return 0;
}

static int parse_value(enum attribute_kind kind, struct span text, void *value,
		       char *why)
{
	/* Stays invalid if text is too long. */
	char s[WORD_BYTES_MAX + 1] = "?";

	assert(kind != KIND_NONE);
	if (text.len > 0 && memchr(text.at, '\0', text.len) != NULL)
		return gossip_refuse(why, -EINVAL, "must have no NUL");
	if (kind == KIND_NAME)
		return parse_name(text, value, why);
	if (text.len <= WORD_BYTES_MAX) {
		size_t len = text.len -
			     (text.len > 0 && text.at[text.len - 1] == '\n');

		if (len > 0)
			memcpy(s, text.at, len);
		s[len] = '\0';
	}
	if (kind == KIND_FLAG)
		return parse_flag(s, value, why);
	return kind == KIND_TIME ? parse_time(s, value, why)
				 : parse_priority(s, value, why);
}

int attribute_parse(const struct attribute *a, struct span text,
		    struct ring_args *args, char why[GOSSIP_ERRMSG_SIZE])
{
	int rc = parse_value(a->kind, text, attribute_in(a, args), why);

	if (rc == 0)
		args->sets |= a->sets;
	return rc;
}

/* ---- To text ---- */

static void format_time(uint64_t us, struct text *out)
{
	if (us & INSTANT_RELATIVE)
		text_printf(out, "+%" PRIu64 "ms",
			    (us - INSTANT_RELATIVE) / 1000);
	else if (us != 0)
		text_printf(out, "@%" PRIu64 ".%06" PRIu64, us / 1000000,
			    us % 1000000);
}

void attribute_format(const struct attribute *a, const struct ring_args *args,
		      struct text *out)
{
	const void *value = attribute_in(a, args);
	const struct ring_bytes *name = value;

	if (a->kind == KIND_FLAG)
		text_printf(out, "%d", *(const uint8_t *)value);
	else if (a->kind == KIND_PRIORITY)
		text_printf(out, "%d", *(const int16_t *)value);
	else if (a->kind == KIND_TIME)
		format_time(*(const uint64_t *)value, out);
	else if (name->len > 0)
		text_add(out, name->base, name->len);
}

bool attribute_is_set(const struct attribute *a, const struct ring_args *args)
{
	const struct ring_bytes *name = attribute_in(a, args);

	return a->kind == KIND_NAME ? name->len > 0
				    : field_member_get(a->member, args) != 0;
}
