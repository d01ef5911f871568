/* SPDX-License-Identifier: MIT */
#include "fs/batch/input/shape.h"

#include <stdlib.h>
#include <sysexits.h>

#include "fs/cli/cli.h"

#define HEADER_BYTES_MAX (32 << 10)

struct shape {
	size_t n_columns;
	size_t n_used;	  /* columns, not counting empty ones at the end */
	bool has_padding; /* a cell begins or ends with a blank */
};

static void split(const struct sources *s, const char *value, struct row *r)
{
	struct row_format format = {sources_are_quoted(s), s->separator};

	row_init(r, &format, value);
}

static struct shape shape_of(const struct sources *s, const char *value)
{
	struct row r;

	split(s, value, &r);
	struct shape shape = {.n_columns = r.n, .n_used = r.n};

	for (size_t i = 0; i < r.n; i++) {
		struct span cell = {r.columns[i], strlen(r.columns[i])};

		shape.has_padding |= span_trim(cell).len != cell.len;
	}
	while (shape.n_used > 0 && r.columns[shape.n_used - 1][0] == '\0')
		shape.n_used--;
	row_finish(&r);
	return shape;
}

static const char *next_value(const char *value)
{
	return value + strlen(value) + 1;
}

/* Return the number of columns that most rows have (Boyer-Moore majority vote),
 * and the line of one such row. */
static size_t usual_width(const struct sources *s, const struct source *source,
			  unsigned *line)
{
	const char *value = source->values.base;
	size_t width = 0, lead = 0;

	for (size_t i = 0; i < source->n; i++, value = next_value(value)) {
		size_t n = shape_of(s, value).n_columns;

		if (lead == 0 && n != width) {
			width = n;
			*line = source->lines[i];
		}
		lead = n == width ? lead + 1 : lead - 1;
	}
	return width;
}

static void report_row(const struct sources *s, const struct source *source,
		       size_t row, const char *problem)
{
	cli_say(s->verb, "%s%s, %s %u %s",
		s->has_header ? "" : "warning: ", sources_name(source),
		s->is_nul_separated ? "item" : "line", source->lines[row],
		problem);
	if (s->has_header)
		exit(EX_USAGE);
}

/* Return whether the first row looks like a title, which a spreadsheet pads
 * with empty cells to the table's width. Without --header, a single word
 * followed by one empty cell does not count, because that is common in data. */
static bool has_padded_title(const struct sources *s,
			     const struct source *source, size_t width)
{
	const char *value = source->values.base;
	struct shape first = shape_of(s, value);

	if (first.n_used != 1 || first.n_columns != width ||
	    (!s->has_header && width == 2 &&
	     strchr(value, ' ') == strrchr(value, ' ')))
		return false;
	for (size_t i = 0; i < source->n; i++, value = next_value(value)) {
		size_t n_used = shape_of(s, value).n_used;

		if (n_used > 1)
			return s->has_header || n_used == width;
	}
	return false;
}

static const char *advice_for_row(const struct sources *s, size_t row,
				  bool is_short)
{
	if (is_short)
		return row == 0 ? "if it is a title, remove it"
				: "add the missing cells, or remove the row";
	return s->is_csv ? "quote cells that contain the separator, such as "
			   "decimal commas, or choose another with --colsep"
			 : "if quoted cells contain the separator, add --csv";
}

/* Warn once if a cell has leading or trailing blanks, as in "a, b". Column
 * names are trimmed but cells are not, which is easy to miss. */
static void check_padding(const struct sources *s, const struct source *source)
{
	const char *value = source->values.base;

	for (size_t i = 0; i < source->n; i++, value = next_value(value))
		if (shape_of(s, value).has_padding) {
			cli_say(s->verb,
				"warning: %s, line %u has a cell that begins "
				"or ends with a blank; cells are not trimmed",
				sources_name(source), source->lines[i]);
			return;
		}
}

void shape_check(const struct sources *s, const struct source *source)
{
	const char *first = source->values.base, *value = first;
	unsigned line = 0;
	size_t width = usual_width(s, source, &line), n_unequal = 0;
	char problem[256];

	if (width > 1 && has_padded_title(s, source, width))
		report_row(
			s, source, 0,
			"has text only in its first column; if it is a title, "
			"remove it");
	for (size_t i = 0; i < source->n; i++, value = next_value(value)) {
		size_t n = shape_of(s, value).n_columns;

		if (s->has_header && i > 0 && n > 1 &&
		    strcmp(value, first) == 0)
			report_row(s, source, i,
				   "repeats the header; remove it");
		if (s->has_header && i == 0 && n > 1) {
			width = n;
			line = source->lines[0];
		}
		if (n == width || ++n_unequal > SHAPE_WARNINGS_MAX)
			continue;
		snprintf(problem, sizeof(problem),
			 "has %zu column%s, but %s %u has %zu; %s", n,
			 n == 1 ? "" : "s",
			 s->is_nul_separated ? "item" : "line", line, width,
			 advice_for_row(s, i, n < width));
		report_row(s, source, i, problem);
	}
	if (n_unequal > SHAPE_WARNINGS_MAX)
		cli_say(s->verb, "warning: %s has %zu such rows in total",
			sources_name(source), n_unequal);
}

void shape_take_header(struct sources *s, struct source *source)
{
	char *first = source->values.base;
	size_t size = strlen(first) + 1;
	struct row r;

	if (source->path != NULL && size > HEADER_BYTES_MAX)
		report_row(s, source, 0, "is a header of more than 32 KiB");
	split(s, first, &r);
	for (size_t i = 0; i < r.n; i++) {
		const char *name = source->path != NULL ? r.columns[i] : "";

		row_add_column(&s->names,
			       span_trim((struct span){name, strlen(name)}));
	}
	row_finish(&r);
	if (source->path == NULL) {
		/* All entries of a ::: list must have the same number of
		 * columns, or the named columns after them would shift. */
		const char *value = first;

		for (size_t i = 0; i < source->n;
		     i++, value = next_value(value))
			if (shape_of(s, value).n_columns != r.n)
				cli_usage(s->verb,
					  "--header: the entries after ::: "
					  "differ in their number of columns");
		return;
	}
	source->n--;
	source->values.len -= size;
	memmove(first, first + size, source->values.len);
	memmove(source->lines, source->lines + 1,
		source->n * sizeof(*source->lines));
	check_padding(s, source);
}
