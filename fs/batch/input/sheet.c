/* SPDX-License-Identifier: MIT */
#include "fs/batch/input/sheet.h"

#include <csv.h>
#include <ctype.h>
#include <errno.h>
#include <string.h>

#include "fs/batch/input/row.h"

static const char delimiters[] = {',', ';', '\t'};

#define N_DELIMITERS sizeof(delimiters)
#define STRICT	     (CSV_STRICT | CSV_STRICT_FINI | CSV_REPALL_NL)
#define UTF8_BOM     "\xef\xbb\xbf"

/* One pass over the text, with one delimiter. */
struct pass {
	sheet_row_cb on_row; /* NULL: the rows are only counted */
	void *data;
	bool is_guess; /* the delimiter may be wrong */
	char line_end;
	unsigned line;	   /* number of the line being parsed */
	unsigned row_line; /* line on which the current row began */
	struct text row;
	size_t n_cells;
	bool is_filled; /* the current row has a non-blank cell */

	bool is_malformed;
	/* Non-empty rows, and how many of them have several cells. */
	size_t n_rows, n_split;
	size_t width; /* number of cells in the previous row */
	bool is_ragged;
};

static void on_cell(void *bytes, size_t len, void *data)
{
	struct pass *p = data;
	struct span cell = {len > 0 ? bytes : "", len};

	if (p->n_cells++ > 0)
		text_puts(&p->row, " ");
	row_put_word(&p->row, cell);
	p->is_filled |= span_trim(cell).len > 0;
}

static void on_row_end(int end, void *data)
{
	struct pass *p = data;

	if (p->is_filled) {
		p->is_ragged |= p->n_rows++ > 0 && p->n_cells != p->width;
		p->n_split += p->n_cells > 1;
		p->width = p->n_cells;
	}
	if (p->is_filled && p->on_row != NULL)
		p->on_row(p->data, (struct span){p->row.base, p->row.len},
			  p->row_line);
	p->row.len = p->n_cells = 0;
	p->is_filled = false;
	p->row_line = p->line + (end == p->line_end);
}

/* Tell libcsv that no character is a space, so that it does not trim cells. */
static int is_never_space(unsigned char c)
{
	(void)c;
	return 0;
}

/* Return whether line.at[i], which libcsv has rejected, is a literal quote as in
 * 27" monitor. After leading spaces, or after another possible delimiter, it was
 * probably meant to open a quoted cell. */
static bool is_literal_quote(const struct pass *p, struct span line, size_t i,
			     char delimiter)
{
	if (line.at[i] != '"' || i == 0 ||
	    (p->is_guess &&
	     memchr(delimiters, line.at[i - 1], N_DELIMITERS) != NULL))
		return false;
	while (i > 0 && line.at[i - 1] == ' ')
		i--;
	return i > 0 && line.at[i - 1] != delimiter;
}

static bool parse_line(struct pass *p, struct csv_parser *parser,
		       struct span line)
{
	/* Skip a byte order mark before any row, because files may have been
	 * concatenated. */
	if (p->line == p->row_line)
		span_take(&line, UTF8_BOM);
	for (size_t i = 0;; i++) {
		i += csv_parse(parser, line.at + i, line.len - i, on_cell,
			       on_row_end, p);
		if (i == line.len)
			return true;
		if (!is_literal_quote(p, line, i, (char)csv_get_delim(parser)))
			return false;
		csv_set_opts(parser, CSV_REPALL_NL);
		csv_parse(parser, line.at + i, 1, on_cell, on_row_end, p);
		csv_set_opts(parser, STRICT);
	}
}

static void parse(struct pass *p, struct span text, char delimiter)
{
	struct csv_parser parser;

	p->line_end = memchr(text.at, '\n', text.len) != NULL ? '\n' : '\r';
	csv_init(&parser, STRICT);
	csv_set_delim(&parser, (unsigned char)delimiter);
	csv_set_space_func(&parser, is_never_space);
	/* Let libcsv grow its buffer in steps of 1 MiB. */
	csv_set_blk_size(&parser, 1 << 20);
	for (p->row_line = p->line; text.len > 0 && !p->is_malformed;
	     p->line++) {
		const char *end = memchr(text.at, p->line_end, text.len);
		size_t n = end != NULL ? (size_t)(end + 1 - text.at) : text.len;

		p->is_malformed =
			!parse_line(p, &parser, (struct span){text.at, n});
		text = span_after(text, n);
	}
	p->is_malformed = p->is_malformed ||
			  csv_fini(&parser, on_cell, on_row_end, p) != 0;
	csv_free(&parser);
	text_finish(&p->row);
}

/* Score how well the delimiter of p fits the text; higher is better. */
static int score_delimiter(const struct pass *p)
{
	if (p->is_malformed)
		return 0;
	if (2 * p->n_split <= p->n_rows)
		return 1;
	return p->is_ragged ? 2 : 3;
}

static int guess_delimiter(struct span text, char *delimiter, char *why)
{
	struct pass best = {0};
	char rival = 0;

	for (size_t i = 0; i < N_DELIMITERS; i++) {
		struct pass p = {.is_guess = true};

		parse(&p, text, delimiters[i]);
		if (i > 0 && score_delimiter(&p) > 1 &&
		    score_delimiter(&p) == score_delimiter(&best))
			rival = delimiters[i];
		/* Do not mistake a table with a quoting error for a single
		 * column. */
		if (i == 0 ||
		    (score_delimiter(&p) > 1 &&
		     score_delimiter(&p) > score_delimiter(&best)) ||
		    (p.is_malformed && p.n_split > best.n_split)) {
			best = p;
			rival = 0;
			*delimiter = delimiters[i];
		}
	}
	if (rival == 0)
		return 0;
	return gossip_refuse(why, -EINVAL,
			     "both '%c' and '%s' could separate the columns; "
			     "say which with --colsep",
			     *delimiter, rival == ';' ? ";" : "\\t");
}

/* Return whether line is a number with a decimal comma, such as "-0,5",
 * "1.234,5", "1,0E-03" or "2,5 %". */
static bool is_decimal(struct span line, const char *comma)
{
	for (const char *at = line.at; at < line.at + line.len; at++)
		if (at != comma &&
		    strchr(at < comma ? "0123456789+-. " : "0123456789+-eE% ",
			   *at) == NULL)
			return false;
	return comma > line.at && comma + 1 < line.at + line.len &&
	       isdigit((unsigned char)comma[1]);
}

bool sheet_is_decimal_column(struct span text)
{
	bool has_comma = false;
	struct textfile f;

	textfile_init(&f, text);
	if (!textfile_next(&f) || span_take(&f.line, "sep="))
		return false;
	for (size_t i = 0; i < N_DELIMITERS; i++)
		if (memchr(f.line.at, delimiters[i], f.line.len) != NULL)
			return false;
	while (textfile_next(&f)) {
		const char *comma = memchr(f.line.at, ',', f.line.len);

		if (comma != NULL && !is_decimal(f.line, comma))
			return false;
		has_comma |= comma != NULL;
	}
	return has_comma;
}

int sheet_read(struct span text, char delimiter, sheet_row_cb on_row,
	       void *data, char why[GOSSIP_ERRMSG_SIZE])
{
	struct pass check = {.line = 1};
	struct textfile f;

	span_take(&text, UTF8_BOM);
	textfile_init(&f, text);
	text = f.rest;
	if (textfile_next(&f) && f.line.len == strlen("sep=;") &&
	    span_take(&f.line, "sep=")) {
		if (delimiter == 0)
			delimiter = f.line.at[0];
		text = f.rest;
		check.line += f.number;
	}
	struct pass p = {.on_row = on_row, .data = data, .line = check.line};

	if (delimiter == 0 && guess_delimiter(text, &delimiter, why) < 0)
		return -EINVAL;
	parse(&check, text, delimiter);
	if (check.is_malformed)
		return gossip_refuse(
			why, -EINVAL,
			"line %u: a quote is not closed, or "
			"a quoted cell has text or spaces outside its quotes",
			check.row_line);
	parse(&p, text, delimiter);
	return 0;
}
