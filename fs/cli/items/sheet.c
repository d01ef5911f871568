/* SPDX-License-Identifier: MIT */
#include "fs/cli/items/sheet.h"

#include <csv.h>
#include <errno.h>
#include <string.h>

#include "fs/cli/items/row.h"

static const char delimiters[] = {',', ';', '\t'};

#define N_DELIMITERS sizeof(delimiters)

/* One pass over the text, with one delimiter. */
struct pass {
	sheet_row_cb on_row; /* NULL: the rows are only counted */
	void *data;
	unsigned line;	   /* that is being parsed */
	unsigned row_line; /* in which the current row has begun */
	struct text row;
	size_t n_cells;
	bool is_filled; /* one of them is not blank */

	bool is_malformed;
	size_t n_rows, n_split; /* all, and those with several cells */
	size_t width;		/* of the last row */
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
	p->row_line = p->line + (end == '\n');
}

/* Blanks around a cell belong to it. */
static int is_no_space(unsigned char c)
{
	(void)c;
	return 0;
}

static void parse(struct pass *p, struct span text, char delimiter)
{
	struct csv_parser parser;

	csv_init(&parser, CSV_STRICT | CSV_STRICT_FINI | CSV_REPALL_NL);
	csv_set_delim(&parser, (unsigned char)delimiter);
	csv_set_space_func(&parser, is_no_space);
	csv_set_blk_size(&parser, 1 << 20); /* its buffer grows by so much */
	for (p->row_line = p->line; text.len > 0 && !p->is_malformed;
	     p->line++) {
		const char *end = memchr(text.at, '\n', text.len);
		size_t n = end != NULL ? (size_t)(end + 1 - text.at) : text.len;

		p->is_malformed = csv_parse(&parser, text.at, n, on_cell,
					    on_row_end, p) != n;
		text = span_after(text, n);
	}
	p->is_malformed = p->is_malformed ||
			  csv_fini(&parser, on_cell, on_row_end, p) != 0;
	csv_free(&parser);
	text_finish(&p->row);
}

/* The higher, the better the delimiter of p explains the text. */
static int fit(const struct pass *p)
{
	if (p->is_malformed)
		return 0;
	if (2 * p->n_split <= p->n_rows)
		return 1;
	return p->is_ragged ? 2 : 3;
}

static int guess(struct span text, char *delimiter, char *why)
{
	struct pass best = {0};
	char rival = 0;

	for (size_t i = 0; i < N_DELIMITERS; i++) {
		struct pass p = {0};

		parse(&p, text, delimiters[i]);
		if (i > 0 && fit(&p) > 1 && fit(&p) == fit(&best))
			rival = delimiters[i];
		/* A table with a wrong quote must not pass for one column. */
		if (i == 0 || (fit(&p) > 1 && fit(&p) > fit(&best)) ||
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

int sheet_read(struct span text, char delimiter, sheet_row_cb on_row,
	       void *data, char why[GOSSIP_ERRMSG_SIZE])
{
	struct pass check = {.line = 1};
	struct textfile f;

	span_take(&text, "\xef\xbb\xbf");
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

	if (delimiter == 0 && guess(text, &delimiter, why) < 0)
		return -EINVAL;
	parse(&check, text, delimiter);
	if (check.is_malformed)
		return gossip_refuse(why, -EINVAL,
				     "line %u: a quote is not closed, or "
				     "appears in the middle of a cell",
				     check.row_line);
	parse(&p, text, delimiter);
	return 0;
}
