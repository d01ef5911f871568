/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/input/sheet.h"

#include <csv.h>
#include <ctype.h>
#include <errno.h>
#include <string.h>

#include "fs/cli/batch/input/row.h"

#define STRICT	 (CSV_STRICT | CSV_STRICT_FINI | CSV_REPALL_NL)
#define UTF8_BOM "\xef\xbb\xbf"

/* One pass over the text, with one delimiter. */
struct pass {
	sheet_row_cb on_row; /* NULL: the rows are only counted */
	void *data;
	bool is_guess;	  /* the delimiter may be wrong */
	bool is_top_only; /* see sheet_read_top() */
	char line_end;
	unsigned line;	   /* number of the line being parsed */
	unsigned row_line; /* line on which the current row began */
	struct text row;
	size_t n_cells;
	size_t n_filled; /* non-blank cells of the current row */

	bool is_malformed;
	/* Non-empty rows, and how many of them have several cells, and several filled
	 * ones. */
	size_t n_rows, n_split, n_wide;
	size_t width; /* number of cells in the previous row */
	bool is_ragged;
	/* The first row with one cell, and the first that a CR without LF ends, or 0. */
	unsigned unsplit_line, bare_cr_line;
	unsigned cr_line; /* of the previous row if a CR has ended it, or 0 */
	bool has_lf;	  /* outside of quotes */
};

static void on_cell(void *bytes, size_t len, void *data)
{
	struct pass *p = data;
	struct span cell = {len > 0 ? bytes : "", len};

	if (p->on_row != NULL) {
		text_puts(&p->row, p->n_cells > 0 ? " " : "");
		row_put_word(&p->row, cell);
	}
	p->n_cells++;
	p->n_filled += span_trim(cell).len > 0;
}

/* libcsv ends a row at each CR and at each LF, so CRLF also ends an empty row. */
static void note_line_end(struct pass *p, int end)
{
	if (p->n_cells > 0 && p->bare_cr_line == 0)
		p->bare_cr_line = p->cr_line;
	p->cr_line = end == '\r' ? p->line : 0;
	p->has_lf |= end == '\n';
}

static void count_row(struct pass *p)
{
	p->is_ragged |= p->n_rows++ > 0 && p->n_cells != p->width;
	p->n_split += p->n_cells > 1;
	p->n_wide += p->n_filled > 1;
	p->width = p->n_cells;
	if (p->n_cells == 1 && p->unsplit_line == 0)
		p->unsplit_line = p->row_line;
}

static void on_row_end(int end, void *data)
{
	struct pass *p = data;
	bool is_top = p->n_rows == 0 || (p->n_filled > 1 && p->n_wide == 0);

	note_line_end(p, end);
	if (p->n_filled > 0)
		count_row(p);
	if (p->n_filled > 0 && p->on_row != NULL && (is_top || !p->is_top_only))
		p->on_row(p->data, (struct span){p->row.base, p->row.len},
			  p->row_line);
	p->row.len = p->n_cells = p->n_filled = 0;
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
	    (p->is_guess && strchr(SHEET_DELIMITERS, line.at[i - 1]) != NULL))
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

static bool is_over(const struct pass *p)
{
	return p->is_malformed || (p->is_top_only && p->n_wide > 0);
}

static void parse(struct pass *p, const struct sheet *s, char delimiter)
{
	struct span text = s->text;
	struct csv_parser parser;

	p->line_end = memchr(text.at, '\n', text.len) != NULL ? '\n' : '\r';
	csv_init(&parser, STRICT);
	csv_set_delim(&parser, (unsigned char)delimiter);
	if (!s->trims)
		csv_set_space_func(&parser, is_never_space);
	/* Let libcsv grow its buffer in steps of 1 MiB. */
	csv_set_blk_size(&parser, 1 << 20);
	for (p->row_line = p->line = s->first_line; text.len > 0 && !is_over(p);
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

static const char *spell(const char *delimiter)
{
	return *delimiter == '\t' ? "\\t" : delimiter;
}

int sheet_guess_delimiter(struct sheet *s, const char *candidates,
			  char why[GOSSIP_ERRMSG_SIZE])
{
	struct pass best = {0};
	char winner[2] = "", rival[2] = "";

	for (size_t i = 0; candidates[i] != '\0'; i++) {
		struct pass p = {.is_guess = true};

		parse(&p, s, candidates[i]);
		if (i > 0 && score_delimiter(&p) > 1 &&
		    score_delimiter(&p) == score_delimiter(&best))
			rival[0] = candidates[i];
		/* Do not mistake a table with a quoting error for a single
		 * column. */
		if (i == 0 ||
		    (score_delimiter(&p) > 1 &&
		     score_delimiter(&p) > score_delimiter(&best)) ||
		    (p.is_malformed && p.n_split > best.n_split)) {
			best = p;
			rival[0] = '\0';
			winner[0] = candidates[i];
		}
	}
	s->delimiter = winner[0];
	if (rival[0] != '\0')
		return gossip_refuse(why, -EINVAL,
				     "both '%s' and '%s' could separate the "
				     "columns; say which with --colsep",
				     spell(winner), spell(rival));
	/* It may be a single column, with this character in most of its cells. */
	if (s->delimiter != ',' && !best.is_malformed && best.unsplit_line != 0)
		return gossip_refuse(
			why, -EINVAL,
			"line %u has no '%s', but most rows do; if "
			"it is not data, remove it, or else name the "
			"separator with --colsep",
			best.unsplit_line, spell(winner));
	return 0;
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
	for (const char *d = SHEET_DELIMITERS; *d != '\0'; d++)
		if (memchr(f.line.at, *d, f.line.len) != NULL)
			return false;
	while (textfile_next(&f)) {
		const char *comma = memchr(f.line.at, ',', f.line.len);

		if (comma != NULL && !is_decimal(f.line, comma))
			return false;
		has_comma |= comma != NULL;
	}
	return has_comma;
}

void sheet_init(struct sheet *s, struct span text, char delimiter)
{
	struct textfile f;

	span_take(&text, UTF8_BOM);
	textfile_init(&f, text);
	*s = (struct sheet){
		.text = f.rest, .first_line = 1, .delimiter = delimiter};
	if (textfile_next(&f) && f.line.len == strlen("sep=;") &&
	    span_take(&f.line, "sep=")) {
		if (delimiter == 0)
			s->delimiter = f.line.at[0];
		s->text = f.rest;
		s->first_line += f.number;
	}
}

void sheet_read_top(const struct sheet *s, sheet_row_cb on_row, void *data)
{
	struct pass p = {.on_row = on_row, .data = data, .is_top_only = true};

	parse(&p, s, s->delimiter);
}

int sheet_read(const struct sheet *s, sheet_row_cb on_row, void *data,
	       char why[GOSSIP_ERRMSG_SIZE])
{
	struct pass check = {0}, p = {.on_row = on_row, .data = data};

	parse(&check, s, s->delimiter);
	if (check.is_malformed)
		return gossip_refuse(
			why, -EINVAL,
			"line %u: a quote is not closed, or "
			"a quoted cell has text or spaces outside its quotes",
			check.row_line);
	if (check.has_lf && check.bare_cr_line != 0)
		return gossip_refuse(why, -EINVAL,
				     "line %u has a carriage return before its "
				     "end; CR ends lines only in input without "
				     "any LF",
				     check.bare_cr_line);
	parse(&p, s, s->delimiter);
	return 0;
}
