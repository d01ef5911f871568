/* SPDX-License-Identifier: MIT */
#include "fs/cli/keys/json_stream.h"

size_t json_stream_string_len(struct span text)
{
	for (const char *end = text.at;;) {
		size_t n_backslashes = 0;

		end = memchr(end + 1, '"',
			     (size_t)(text.at + text.len - end - 1));
		if (end == NULL)
			return 0;
		while (*(end - 1 - n_backslashes) == '\\')
			n_backslashes++;
		if (n_backslashes % 2 == 0)
			return (size_t)(end + 1 - text.at);
	}
}

/* Consume *rest up to the end of the current object, or all of it. */
static const char *take_object(struct json_stream *s, struct span *rest)
{
	struct span part = {rest->at, 0};

	do {
		char c = part.at[part.len];
		size_t n = c == '"' ? json_stream_string_len(
					      span_after(*rest, part.len))
				    : 1;

		if (n == 0) {
			s->line = s->last_line;
			return "a string is not closed";
		}
		s->depth += c == '{' || c == '[';
		s->depth -= c == '}' || c == ']';
		part.len += n;
	} while (s->depth > 0 && part.len < rest->len);
	*rest = span_after(*rest, part.len);
	static_assert(JSON_OBJECT_BYTES_MAX == 1 << 20, "see the message");
	if (s->held.len + part.len > JSON_OBJECT_BYTES_MAX)
		return "the object does not end within 1 MiB";
	if (s->depth > 0 || s->held.len > 0) {
		text_add(&s->held, part.at, part.len);
		part = (struct span){s->held.base, s->held.len};
	}
	if (s->depth == 0) {
		s->on_object(s->data, part, s->line);
		s->held.len = 0;
	}
	return NULL;
}

/* Change the place for c, a character between objects or the first of one. */
static const char *advance(struct json_stream *s, char c)
{
	s->line = s->last_line;
	if (s->place == JSON_AFTER_ELEMENT) {
		s->place = c == ',' ? JSON_AFTER_COMMA : JSON_OUTSIDE_ARRAY;
		return c == ',' || c == ']' ? NULL : "',' or ']' expected";
	}
	if (c == '{' && s->place != JSON_OUTSIDE_ARRAY) {
		s->place = JSON_AFTER_ELEMENT;
	} else if (c == '[' && s->place == JSON_OUTSIDE_ARRAY) {
		s->place = JSON_AFTER_BRACKET;
		s->array_line = s->line;
	} else if (c == ']' && s->place == JSON_AFTER_BRACKET) {
		s->place = JSON_OUTSIDE_ARRAY;
	} else if (c == ']' && s->place == JSON_AFTER_COMMA) {
		return "JSON allows no comma before ']'";
	} else if (c == ',' && s->place == JSON_OUTSIDE_ARRAY) {
		return "a comma separates objects only inside [ and ]";
	} else if (c == '\0') {
		return "it " TEXTFILE_HAS_NUL;
	} else if (c != '{') {
		return "expected an object, such as {\"key\": \"a\"}";
	}
	return NULL;
}

const char *json_stream_add(struct json_stream *s, struct span line,
			    unsigned number)
{
	const char *flaw = NULL;

	for (unsigned i = s->last_line; s->depth > 0 && i < number; i++)
		text_puts(&s->held, "\n");
	s->last_line = number;
	while (line.len > 0 && flaw == NULL) {
		char c = line.at[0];

		if (s->depth == 0 && c != ' ' && c != '\t' && c != '\r')
			flaw = advance(s, c);
		if (flaw == NULL && (s->depth > 0 || c == '{'))
			flaw = take_object(s, &line);
		else
			line = span_after(line, 1);
	}
	return flaw;
}

const char *json_stream_finish(struct json_stream *s)
{
	text_finish(&s->held);
	if (s->depth > 0)
		return "the object is not closed";
	if (s->place == JSON_OUTSIDE_ARRAY)
		return NULL;
	s->line = s->array_line;
	return "the array is not closed";
}
