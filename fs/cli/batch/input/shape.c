/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/input/shape.h"

#include <assert.h>
#include <stdlib.h>
#include <sysexits.h>

#include "fs/cli/cli.h"

#define HEADER_BYTES_MAX (32 << 10)

struct shape {
	size_t n_columns;
	size_t n_used; /* columns, not counting empty ones at the end */
	size_t n_filled;
	bool has_padding; /* a cell begins or ends with a blank */
	bool has_quotes;  /* a cell begins and ends with a double quote */
};

static struct shape shape_of(const struct sources *s, const char *value)
{
	struct row r;

	sources_split(s, value, &r);
	struct shape shape = {
		.n_columns = r.n, .n_used = r.n, .n_filled = row_n_filled(&r)};

	for (size_t i = 0; i < r.n; i++) {
		struct span cell = {r.columns[i], strlen(r.columns[i])};

		shape.has_padding |= span_trim(cell).len != cell.len;
		shape.has_quotes |= cell.len >= 2 && cell.at[0] == '"' &&
				    cell.at[cell.len - 1] == '"';
	}
	while (shape.n_used > 0 && r.columns[shape.n_used - 1][0] == '\0')
		shape.n_used--;
	row_finish(&r);
	return shape;
}

/* Return the number of columns that most rows have (Boyer-Moore majority vote),
 * and the line of one such row. */
static size_t usual_width(const struct sources *s, const struct source *source,
			  unsigned *line)
{
	const char *value = source->values.base;
	size_t width = 0, lead = 0;

	for (size_t i = 0; i < source->n;
	     i++, value = sources_next_value(value)) {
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
	for (size_t i = 0; i < source->n;
	     i++, value = sources_next_value(value)) {
		size_t n_used = shape_of(s, value).n_used;

		if (n_used > 1)
			return s->has_header || n_used == width;
	}
	return false;
}

static const char *advice_for_row(const struct sources *s, size_t row,
				  bool is_short)
{
	if (is_short && row == 0 && s->has_header)
		return "if it is a title, remove it; if the file has one "
		       "column, "
		       "name another separator with --colsep";
	if (is_short)
		return row == 0 ? "if it is a title, remove it"
				: "add the missing cells, or remove the row";
	return s->is_csv ? "quote cells that contain the separator, such as "
			   "decimal commas, or choose another with --colsep"
			 : "if quoted cells contain the separator, add --csv";
}

/* Warn once if a cell has kept leading or trailing blanks, as in "a, b". */
static void check_padding(const struct sources *s, const struct source *source)
{
	const char *value = source->values.base;

	for (size_t i = 0; i < source->n;
	     i++, value = sources_next_value(value))
		if (shape_of(s, value).has_padding) {
			cli_say(s->verb,
				"warning: %s, line %u has a cell that begins "
				"or ends with a blank, which is kept",
				sources_name(source), source->lines[i]);
			return;
		}
}

void shape_check_quotes(const struct sources *s, const struct source *source)
{
	const char *value = source->values.base;

	for (size_t i = 0; i < source->n;
	     i++, value = sources_next_value(value))
		if (strchr(value, '"') != NULL &&
		    shape_of(s, value).has_quotes) {
			report_row(s, source, i,
				   "has a cell in quotes, which --colsep alone "
				   "does not remove; add --csv");
			return;
		}
}

/* ---- Removing what is not data ---- */

/* Return whether value has the cells of header, in any order or case. */
static bool resembles_header(const struct sources *s, const char *header,
			     const char *value)
{
	struct row names, cells;

	if (strlen(header) != strlen(value))
		return false;
	sources_split(s, header, &names);
	sources_split(s, value, &cells);
	bool has_all = row_has_same_cells(&names, &cells);

	row_finish(&names);
	row_finish(&cells);
	return has_all;
}

/* Remove the rows above the header, and its repetitions. */
static void drop_rows(const struct sources *s, struct source *source,
		      size_t header)
{
	char *end = source->values.base;
	const char *value = end, *previous = end;
	size_t n_kept = 0;

	for (size_t i = 0; i < header; i++)
		value = sources_next_value(value);
	/* In a single column, such as a list of words, the name can also be a value. */
	bool has_columns = shape_of(s, value).n_used > 1;

	for (size_t i = header; i < source->n; i++) {
		size_t size = strlen(value) + 1;

		if (i == header || !has_columns ||
		    strcmp(value, source->values.base) != 0) {
			if (i > header && has_columns &&
			    resembles_header(s, source->values.base, value))
				report_row(
					s, source, i,
					"has the names of the header in "
					"another "
					"order or case; split the table there");
			previous = memmove(end, value, size);
			end += size;
			source->lines[n_kept++] = source->lines[i];
		} else if (header > 0 && shape_of(s, previous).n_filled == 1) {
			report_row(s, source, n_kept - 1,
				   "is above a repetition of the header, and "
				   "could be a title; remove one of the two");
		}
		value += size;
	}
	source->n = n_kept;
	source->values.len = (size_t)(end - source->values.base);
}

/* Replace out with the first n columns of r, written as a loaded value. */
static void join(const struct sources *s, const struct row *r, size_t n,
		 bool trims, struct text *out)
{
	out->len = 0;
	for (size_t i = 0; i < n && i < r->n; i++) {
		struct span cell = {r->columns[i], strlen(r->columns[i])};

		if (trims)
			cell = span_trim(cell);
		if (i > 0)
			text_puts(out, s->is_csv ? " " : s->separator);
		if (s->is_csv)
			row_put_word(out, cell);
		else
			text_add(out, cell.at, cell.len);
	}
	text_add(out, "", 1);
	if (s->is_csv || !sources_are_quoted(s))
		return;
	struct text line = *out;

	*out = (struct text){0};
	row_put_word(out, (struct span){line.base, line.len - 1});
	text_add(out, "", 1);
	text_finish(&line);
}

static void rewrite_rows(const struct sources *s, struct source *source,
			 size_t max_columns, bool trims)
{
	const char *value = source->values.base;
	struct text all = {0}, one = {0};
	struct row r;

	for (size_t i = 0; i < source->n;
	     i++, value = sources_next_value(value)) {
		sources_split(s, value, &r);
		join(s, &r, max_columns, trims, &one);
		text_add(&all, one.base, one.len);
		row_finish(&r);
	}
	text_finish(&one);
	text_finish(&source->values);
	source->values = all;
}

/* Return the number of columns without those at the end that are empty in the header and
 * in all rows, or 0 if there are none. The rows must be equally long, because a longer
 * one may have an unquoted separator in a cell. */
static size_t width_without_empty_end(const struct sources *s,
				      const struct source *source)
{
	const char *value = sources_next_value(source->values.base);

	if (source->n < 2)
		return 0;
	struct shape header = shape_of(s, source->values.base);
	size_t width = shape_of(s, value).n_columns, n_used = header.n_used;

	/* Such a table is right as it is, and the next source's columns must keep their
	 * numbers. */
	if (width == header.n_columns && s->n > 1)
		return 0;
	for (size_t i = 1; i < source->n;
	     i++, value = sources_next_value(value)) {
		struct shape row = shape_of(s, value);

		if (row.n_used > n_used)
			n_used = row.n_used;
		if (row.n_columns != width ||
		    n_used > least(width, header.n_columns) ||
		    (n_used == width && n_used == header.n_columns))
			return 0;
	}
	return n_used;
}

/* Refuse a table whose rows all have one cell more than the header, if the command uses
 * its names. R writes the label of each row first, and other programs end each row with
 * a separator. The names belong to different cells in the two cases. */
static void refuse_extra_cell(const struct sources *s,
			      const struct source *source)
{
	const char *value = source->values.base;
	char problem[512];
	struct row header;

	sources_split(s, value, &header);
	size_t n = header.n + 1;
	bool is_ambiguous =
		source->n > 1 && header_match(&s->command, &header).n_names > 0;

	row_finish(&header);
	for (size_t i = 1; is_ambiguous && i < source->n; i++) {
		value = sources_next_value(value);
		is_ambiguous = shape_of(s, value).n_columns == n;
	}
	if (!is_ambiguous)
		return;
	snprintf(problem, sizeof(problem),
		 "has %zu columns, but the header has %zu; if each row begins "
		 "with a label, as R writes it, add a separator before the "
		 "header; if each ends with a separator, add one after the "
		 "header; otherwise, %s",
		 n, n - 1, advice_for_row(s, n == 2 ? 0 : 1, n == 2));
	report_row(s, source, 1, problem);
}

/* Return whether value is the row of dashes below the header of a Markdown table. */
static bool is_rule(const char *value)
{
	return strchr(value, '-') != NULL &&
	       value[strspn(value, "-:' ")] == '\0';
}

void shape_clean(const struct sources *s, struct source *source, size_t header)
{
	assert(header < source->n);
	if (header > 0)
		cli_say(s->verb,
			"%s: the header is %s %u; the rows above it are "
			"skipped",
			sources_name(source),
			s->is_nul_separated ? "item" : "line",
			source->lines[header]);
	drop_rows(s, source, header);
	if (source->has_detected_bars && source->n > 1 &&
	    is_rule(sources_next_value(source->values.base)))
		report_row(s, source, 1,
			   "has only dashes; remove it, or if it is data, add "
			   "--colsep '|'");
	/* CSV was trimmed while it was parsed, when its quotes were still known. */
	if (!s->is_csv && shape_of(s, source->values.base).has_padding)
		rewrite_rows(s, source, SIZE_MAX, true);
	refuse_extra_cell(s, source);
	size_t width = width_without_empty_end(s, source);

	if (width > 0)
		rewrite_rows(s, source, width, false);
}

/* ---- Checking the rest ---- */

void shape_check(const struct sources *s, const struct source *source)
{
	const char *value = source->values.base;
	unsigned line = 0;
	size_t width = usual_width(s, source, &line), n_unequal = 0;
	char problem[256];

	if (width > 1 && has_padded_title(s, source, width))
		report_row(
			s, source, 0,
			"has text only in its first column; if it is a title, "
			"remove it");
	for (size_t i = 0; i < source->n;
	     i++, value = sources_next_value(value)) {
		size_t n = shape_of(s, value).n_columns;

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
	sources_split(s, first, &r);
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
		     i++, value = sources_next_value(value))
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
