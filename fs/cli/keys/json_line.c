/* SPDX-License-Identifier: MIT */
/* A note must be stored as it was written. But jansson keeps no source
 * positions, rounds numbers, and rejects large numbers and some strings. So
 * this file locates the note itself, without validating it, and jansson checks
 * the syntax of a simplified copy. */
#include "fs/cli/keys/json_line.h"

#include <ctype.h>
#include <string.h>

#include "fs/cli/keys/json_stream.h"
#include "gossip/base/text.h"
#include "gossip/base/utf8.h"

#define BLOCK_BYTES 64

/* Return the length of the JSON string at the start of s, including its quotes.
 * Any other token counts as one byte. */
static size_t token_len(struct span s)
{
	size_t n = s.at[0] == '"' ? json_stream_string_len(s) : 1;

	return n > 0 ? n : s.len;
}

/* Return whether BLOCK_BYTES at p are ASCII that needs no escape. The loop has no
 * branch, so that compilers vectorize it. */
static bool is_plain_block(const unsigned char *p)
{
	unsigned char n_special = 0;

	for (size_t i = 0; i < BLOCK_BYTES; i++)
		n_special += (p[i] < ' ') + (p[i] > '~') + (p[i] == '"') +
			     (p[i] == '\\');
	return n_special == 0;
}

/* Return whether value is a valid JSON string without escapes. */
static bool is_plain_string(struct span value)
{
	const unsigned char *p = (const unsigned char *)value.at;
	size_t i = 1, end = value.len - 1;

	if (value.len < 2 || p[0] != '"' || p[end] != '"')
		return false;
	while (i + BLOCK_BYTES <= end && is_plain_block(p + i))
		i += BLOCK_BYTES;
	for (size_t k = i; k < end; k++)
		if (p[k] < ' ' || p[k] == '"' || p[k] == '\\')
			return false;
	return utf8_is_valid(value.at + i, end - i);
}

/* Return whether the quoted member name is "note", in any case. It may be
 * written with escapes. */
static bool is_note_name(struct span name)
{
	if (memchr(name.at, '\\', name.len) == NULL)
		return name.len == strlen("\"note\"") &&
		       strncasecmp(name.at, "\"note\"", name.len) == 0;
	json_t *string = json_loadb(name.at, name.len, JSON_DECODE_ANY, NULL);
	bool is_note = json_string_length(string) == strlen("note") &&
		       strcasecmp(json_string_value(string), "note") == 0;

	json_decref(string);
	return is_note;
}

static struct span trim_whitespace(struct span s)
{
	while (s.len > 0 && isspace((unsigned char)s.at[0]))
		s = span_after(s, 1);
	while (s.len > 0 && isspace((unsigned char)s.at[s.len - 1]))
		s.len--;
	return s;
}

/* Return the value of the member "note" of line; empty if there is none. */
static struct span find_note(struct span line)
{
	struct span name = {0};
	const char *value = NULL;
	int depth = 0;

	for (size_t i = 0, n = 0; i < line.len; i += n) {
		char c = line.at[i];

		n = token_len(span_after(line, i));
		if (depth == 1 && value != NULL && (c == ',' || c == '}'))
			return trim_whitespace((struct span){
				value, (size_t)(line.at + i - value)});
		if (c == '"')
			name = (struct span){line.at + i, n};
		if (depth == 1 && c == ':' && name.len > 0) {
			if (is_note_name(name))
				value = line.at + i + 1;
			name.len = 0; /* Decode each name only once. */
		}
		depth += (c == '{' || c == '[') - (c == '}' || c == ']');
	}
	return (struct span){line.at, 0};
}

/* Check the JSON syntax of value. jansson gets a copy with empty strings and
 * with runs of digits cut to two, so that its limits do not apply. */
static bool is_well_formed(struct span value, json_error_t *error)
{
	struct text outline = {0};
	size_t n_digits = 0;

	for (size_t i = 0, n = 0; i < value.len; i += n) {
		n = token_len(span_after(value, i));
		n_digits =
			isdigit((unsigned char)value.at[i]) ? n_digits + 1 : 0;
		if (value.at[i] == '"')
			text_puts(&outline, "\"\"");
		else if (n_digits <= 2)
			text_add(&outline, value.at + i, n);
	}
	json_t *parsed =
		json_loadb(outline.base, outline.len, JSON_DECODE_ANY, error);
	bool is_good = parsed != NULL;

	json_decref(parsed);
	text_finish(&outline);
	return is_good;
}

json_t *json_line_parse(struct span line, struct span *raw_note,
			json_error_t *error)
{
	const size_t flags = JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL;
	struct span note = *raw_note = find_note(line);
	struct text copy = {0};

	/* jansson takes 30 ns per byte of a string, so let it decode the note
	 * only if it has escapes, or is null, which selects the default
	 * note. */
	if (is_plain_string(note))
		*raw_note = (struct span){note.at + 1, note.len - 2};
	else if (note.len == 0 || note.at[0] == '"' || note.at[0] == 'n')
		return json_loadb(line.at, line.len, flags, error);
	else if (!is_well_formed(note, error))
		return NULL;
	size_t before = (size_t)(note.at - line.at);
	struct span rest = span_after(line, before + note.len);

	text_add(&copy, line.at, before);
	text_puts(&copy, "0");
	text_add(&copy, rest.at, rest.len);
	json_t *value = json_loadb(copy.base, copy.len, flags, error);

	text_finish(&copy);
	return value;
}
