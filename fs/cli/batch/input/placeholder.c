/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/input/placeholder.h"

#include <assert.h>
#include <string.h>

#include "gossip/base/utf8.h"

#define COLUMN_DIGITS_MAX 4 /* an item is too short to have 10,000 columns */

static unsigned take_column(struct span *rest)
{
	unsigned column = 0;
	size_t n = 0;

	for (; n < rest->len && n < COLUMN_DIGITS_MAX &&
	       rest->at[n] >= (n == 0 ? '1' : '0') && rest->at[n] <= '9';
	     n++)
		column = column * 10 + (unsigned)(rest->at[n] - '0');
	*rest = span_after(*rest, n);
	return column;
}

/* Consume the end of a placeholder, such as "/.}". */
static bool take_part(struct span *rest, enum placeholder_part *part)
{
	static const char *const ends[] = {
		[PLACEHOLDER_ALL] = "}",	 [PLACEHOLDER_STEM] = ".}",
		[PLACEHOLDER_BASE] = "/}",	 [PLACEHOLDER_DIR] = "//}",
		[PLACEHOLDER_BASE_STEM] = "/.}",
	};

	for (*part = PLACEHOLDER_ALL; *part < PLACEHOLDER_SLOT; ++*part)
		if (span_take(rest, ends[*part]))
			return true;
	return false;
}

static bool take_word(struct span *s, const char *word, bool ignores_case)
{
	if (!ignores_case)
		return span_take(s, word);
	size_t n = utf8_caseless_prefix(s->at, s->len, word);

	*s = span_after(*s, n);
	return n > 0;
}

/* If s begins with a column name and the end of a placeholder, set *rest to the
 * text after them. The longest name wins, so that {No.} can mean "No.". */
static bool take_name(const struct placeholder_syntax *syntax, struct span s,
		      struct span *rest, struct placeholder *out)
{
	const struct row *names = &syntax->names;
	size_t longest = 0;

	for (unsigned i = 0; i < names->n; i++) {
		const char *name = names->columns[i];
		struct placeholder m = {.column = i + 1, .is_named = true};
		struct span after = s;

		if (strlen(name) > longest &&
		    take_word(&after, name, syntax->ignores_case) &&
		    take_part(&after, &m.part)) {
			longest = strlen(name);
			*rest = after;
			*out = m;
		}
	}
	return longest > 0;
}

bool placeholder_take(const struct placeholder_syntax *syntax,
		      struct span *rest, struct placeholder *out)
{
	struct span s = *rest;

	*out = (struct placeholder){0};
	if (syntax->replacement != NULL)
		return span_take(rest, syntax->replacement);
	if (syntax->has_slot && span_take(rest, "{%}")) {
		out->part = PLACEHOLDER_SLOT;
		return true;
	}
	if (!span_take(&s, "{"))
		return false;
	struct span inside = s;

	out->column = syntax->has_columns ? take_column(&s) : 0;
	if (!take_part(&s, &out->part))
		return take_name(syntax, inside, rest, out);
	*rest = s;
	/* A number beyond the last column, such as {2024}, may be a column's name. */
	if (out->column > syntax->names.n)
		take_name(syntax, inside, rest, out);
	return true;
}

static struct span span_from(const char *s)
{
	return (struct span){s, strlen(s)};
}

static const char *base_of(const char *path)
{
	const char *slash = strrchr(path, '/');

	return slash != NULL ? slash + 1 : path;
}

static size_t without_last_slashes(const char *path, size_t len)
{
	while (len > 1 && path[len - 1] == '/')
		len--;
	return len;
}

/* Return the directory part of path, like dirname(1). */
static struct span dir_of(const char *path)
{
	size_t len = without_last_slashes(path, strlen(path));

	while (len > 0 && path[len - 1] != '/')
		len--;
	if (len == 0)
		return span_from(".");
	return (struct span){path, without_last_slashes(path, len)};
}

static struct span stem_of(const char *path)
{
	const char *dot = strrchr(base_of(path), '.');

	return (struct span){path,
			     dot != NULL ? (size_t)(dot - path) : strlen(path)};
}

struct span placeholder_value(struct placeholder m, const struct row *r,
			      const char *slot)
{
	assert(m.column <= r->n);
	const char *text = m.column > 0 ? r->columns[m.column - 1] : r->whole;

	switch (m.part) {
	case PLACEHOLDER_STEM:
		return stem_of(text);
	case PLACEHOLDER_BASE:
		return span_from(base_of(text));
	case PLACEHOLDER_DIR:
		return dir_of(text);
	case PLACEHOLDER_BASE_STEM:
		return stem_of(base_of(text));
	case PLACEHOLDER_SLOT:
		return span_from(slot);
	default:
		return span_from(text);
	}
}
