/* SPDX-License-Identifier: MIT */
#include "fs/batch/reuse/expansion.h"

#include <ctype.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>

#include "gossip/base/util.h"

bool expansion_take_parameter(struct span *rest, struct parameter *out)
{
	struct span s = *rest;
	bool is_braced = span_take(&s, "${");

	if (!(is_braced || span_take(&s, "$")) ||
	    !isdigit((unsigned char)s.at[0]))
		return false;
	struct parameter found = {(unsigned)(s.at[0] - '0'), {s.at + 1, 0}};

	if (is_braced && (s.at[1] == '%' || s.at[1] == '#'))
		found.removal.len = strcspn(found.removal.at, "${}");
	s = span_after(s, 1 + found.removal.len);
	if (is_braced && !span_take(&s, "}"))
		return false;
	*rest = s;
	*out = found;
	return true;
}

static bool matches_glob(const char *pattern, struct span part)
{
	char *text = span_copy(part);
	bool is_match = fnmatch(pattern, text, 0) == 0;

	free(text);
	return is_match;
}

struct span expansion_trim_pattern(struct span value, struct span removal)
{
	if (removal.len == 0)
		return value;
	bool is_suffix = removal.at[0] == '%';
	bool is_longest = removal.len > 1 && removal.at[1] == removal.at[0];
	char *pattern = span_copy(span_after(removal, is_longest ? 2 : 1));

	for (size_t i = 0; i <= value.len; i++) {
		size_t split = is_suffix == is_longest ? i : value.len - i;
		struct span head = {value.at, split},
			    tail = span_after(value, split);

		if (matches_glob(pattern, is_suffix ? tail : head)) {
			value = is_suffix ? head : tail;
			break;
		}
	}
	free(pattern);
	return value;
}

/* `at` points to an element of a brace list. Return the comma, brace or NUL
 * that ends the element. */
static const char *end_of_element(const char *at)
{
	for (size_t depth = 0; *at != '\0'; at++) {
		if (depth == 0 && (*at == ',' || *at == '}'))
			break;
		depth += *at == '{';
		depth -= *at == '}';
	}
	return at;
}

/* Return the first brace list in word, such as "{a,b}", or an empty span. */
static struct span find_brace_list(const char *word)
{
	for (const char *at = word; (at = strchr(at, '{')) != NULL; at++) {
		const char *end = end_of_element(at + 1);

		if (*end != ',' || (at > word && at[-1] == '$'))
			continue;
		while (*end == ',')
			end = end_of_element(end + 1);
		if (*end == '}')
			return (struct span){at, (size_t)(end + 1 - at)};
	}
	return (struct span){word, 0};
}

static void expand_first_brace_list(const char *word, struct text *out)
{
	struct span list = find_brace_list(word);

	for (const char *at = list.at;
	     list.len > 0 && *at != '}' && out->len < EXPANSION_BYTES;) {
		const char *element = at + 1;

		at = end_of_element(element);
		text_printf(out, "%.*s%.*s%s", (int)(list.at - word), word,
			    (int)(at - element), element, list.at + list.len);
		text_add(out, "", 1);
	}
}

void expansion_expand_braces(const char *word, struct text *out)
{
	text_add(out, word, strlen(word) + 1);
	/* A word with a space or newline is probably a quoted program, as for awk. */
	if (strpbrk(word, " \n") != NULL)
		return;
	for (size_t i = 0; i < out->len && out->len < EXPANSION_BYTES;
	     i += strlen(out->base + i) + 1) {
		/* Copy the word, because appending may reallocate `out`. */
		char *next = xstrdup(out->base + i);

		expand_first_brace_list(next, out);
		free(next);
	}
}
