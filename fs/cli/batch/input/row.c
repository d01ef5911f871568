/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/input/row.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "fs/text/quote.h"
#include "gossip/base/mem.h"

void row_put_word(struct text *out, struct span word)
{
	char *copy = span_copy(word);

	quote_for_shell(out, copy);
	free(copy);
}

bool row_is_shell_safe(struct span s)
{
	struct text quoted = {0};

	row_put_word(&quoted, s);
	bool is_plain = quoted.len == s.len;

	text_finish(&quoted);
	return is_plain;
}

size_t row_n_filled(const struct row *r)
{
	size_t n = 0;

	for (size_t i = 0; i < r->n; i++)
		n += row_trimmed(r, i).len > 0;
	return n;
}

static bool has_cell(const struct row *r, const char *name)
{
	for (size_t i = 0; i < r->n; i++)
		if (strcasecmp(r->columns[i], name) == 0)
			return true;
	return false;
}

bool row_has_same_cells(const struct row *a, const struct row *b)
{
	bool has_all = a->n == b->n;

	for (size_t i = 0; has_all && i < a->n; i++)
		has_all = has_cell(b, a->columns[i]);
	return has_all;
}

void row_add_column(struct row *r, struct span column)
{
	r->columns = xgrown(r->columns, r->n, &r->cap, sizeof(*r->columns));
	r->columns[r->n++] = span_copy(column);
}

static void add_columns(struct row *r, const char *word, const char *separator)
{
	const char *end;

	assert(separator == NULL || separator[0] != '\0');
	while (separator != NULL && (end = strstr(word, separator)) != NULL) {
		row_add_column(r, (struct span){word, (size_t)(end - word)});
		word = end + strlen(separator);
	}
	row_add_column(r, (struct span){word, strlen(word)});
}

/* Copy the word at *from to *to, without its quotes, and advance both. */
static void unquote(const char **from, char **to)
{
	const char *p = *from;
	char quote = '\0';

	for (; *p != '\0' && (quote != '\0' || *p != ' '); p++)
		if (*p == quote)
			quote = '\0';
		else if (quote == '\0' && (*p == '\'' || *p == '"'))
			quote = *p;
		else
			*(*to)++ = *p;
	**to = '\0';
	*from = p;
}

void row_init(struct row *r, const struct row_format *f, const char *item)
{
	*r = (struct row){.whole = xstrdup(item)};
	if (!f->is_quoted) {
		add_columns(r, item, f->separator);
		return;
	}
	for (char *end = r->whole;; *end++ = *item++) {
		const char *word = end;

		unquote(&item, &end);
		add_columns(r, word, f->separator);
		if (*item == '\0')
			return;
	}
}

void row_finish(struct row *r)
{
	for (size_t i = 0; i < r->n; i++)
		free(r->columns[i]);
	free(r->columns);
	free(r->whole);
}
