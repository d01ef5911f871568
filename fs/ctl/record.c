/* SPDX-License-Identifier: MIT */
#include "fs/ctl/record.h"

#include <errno.h>
#include <stdckdint.h>
#include <string.h>

#include "gossip/base/util.h"

#define DIGITS_MAX 20 /* of a uint64_t */

/* If s starts with c, skip it and return true. This is faster than span_take(),
 * which matters because each record_get() parses all fields again. */
static bool consume_char(struct span *s, char c)
{
	if (s->len == 0 || s->at[0] != c)
		return false;
	*s = span_after(*s, 1);
	return true;
}

static struct span consume_name(struct span *s)
{
	struct span name = {s->at, 0};

	for (; name.len < s->len; name.len++) {
		char c = s->at[name.len];

		if ((c < 'a' || c > 'z') && c != '_' && c != '-')
			break;
	}
	*s = span_after(*s, name.len);
	return name;
}

/* Parse a decimal number at the start of s, and advance s. Returns false if there
 * is no digit, or on overflow. */
static bool consume_number(struct span *s, uint64_t *out)
{
	size_t n = 0;

	for (*out = 0; n < s->len && s->at[n] >= '0' && s->at[n] <= '9'; n++)
		if (ckd_mul(out, *out, 10) ||
		    ckd_add(out, *out, s->at[n] - '0'))
			return false;
	*s = span_after(*s, n);
	return n > 0;
}

/* Parse one " NAME=LENGTH:BYTES" field, and advance s. Returns 1 on success, 0 if
 * it is incomplete, or -EINVAL if it is malformed. */
static int consume_field(struct span *s, struct span *name, struct span *value)
{
	uint64_t len = 0;

	if (!consume_char(s, ' '))
		return s->len == 0 ? 0 : -EINVAL;
	*name = consume_name(s);
	if (name->len == 0 || !consume_char(s, '=') ||
	    !consume_number(s, &len) || !consume_char(s, ':'))
		return s->len == 0 ? 0 : -EINVAL;
	if (len > s->len)
		return len > RECORD_BYTES_MAX ? -EINVAL : 0;
	*value = (struct span){s->at, len};
	*s = span_after(*s, len);
	return 1;
}

int record_take(struct span *stream, struct record *out)
{
	struct span s = {stream->at, least(stream->len, RECORD_BYTES_MAX)};
	struct span name;
	struct span value;
	int rc = 1;

	if (s.len == 0)
		return 0;
	out->word = consume_name(&s);
	out->fields = s;
	if (out->word.len == 0)
		return -EINVAL;
	while (rc == 1 && !consume_char(&s, '\n'))
		rc = consume_field(&s, &name, &value);
	if (rc != 1)
		return stream->len >= RECORD_BYTES_MAX ? -EINVAL : rc;
	out->fields.len = (size_t)(s.at - 1 - out->fields.at);
	*stream = span_after(*stream, (size_t)(s.at - stream->at));
	return 1;
}

static bool span_equals_word(struct span s, const char *word)
{
	return span_take(&s, word) && s.len == 0;
}

bool record_is(const struct record *r, const char *word)
{
	return span_equals_word(r->word, word);
}

bool record_next(struct span *fields, const char *name, struct span *value)
{
	size_t len = strlen(name);
	struct span found;

	while (consume_field(fields, &found, value) == 1)
		if (found.len == len && memcmp(found.at, name, len) == 0)
			return true;
	*value = (struct span){NULL, 0};
	return false;
}

struct span record_get(const struct record *r, const char *name)
{
	struct span fields = r->fields;
	struct span value;

	record_next(&fields, name, &value);
	return value;
}

uint64_t record_number(const struct record *r, const char *name)
{
	struct span value = record_get(r, name);
	uint64_t number = 0;

	if (value.len == 0 || !consume_number(&value, &number) || value.len > 0)
		return 0;
	return number;
}

/* Write number in decimal just before `end`, and return a pointer to its first
 * digit. printf() would dominate the cost of small records. */
static char *format_decimal_backwards(char *end, uint64_t number)
{
	do {
		*--end = (char)('0' + number % 10);
		number /= 10;
	} while (number > 0);
	return end;
}

void record_add(struct text *out, const char *name, const void *bytes, size_t n)
{
	char buffer[DIGITS_MAX + 2] = {[DIGITS_MAX + 1] = ':'};
	char *head = format_decimal_backwards(buffer + DIGITS_MAX + 1, n) - 1;

	*head = '=';
	text_add(out, " ", 1);
	text_puts(out, name);
	text_add(out, head, (size_t)(buffer + sizeof(buffer) - head));
	if (n > 0)
		text_add(out, bytes, n);
}

void record_add_string(struct text *out, const char *name, const char *s)
{
	record_add(out, name, s, strlen(s));
}

void record_add_number(struct text *out, const char *name, uint64_t number)
{
	char buffer[DIGITS_MAX];
	const char *digits =
		format_decimal_backwards(buffer + DIGITS_MAX, number);

	record_add(out, name, digits, (size_t)(buffer + DIGITS_MAX - digits));
}

void record_copy(const struct record *r, const char *name, char *out,
		 size_t size)
{
	struct span value = record_get(r, name);
	size_t n = value.len < size ? value.len : size - 1;

	if (value.len > 0)
		memcpy(out, value.at, n);
	out[n] = '\0';
}
