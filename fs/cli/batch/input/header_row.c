/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/input/header_row.h"

#include "fs/cli/cli.h"

/* A bar is common inside cells, so only a header can show that it is the separator. */
#define DELIMITERS SHEET_DELIMITERS "|"
/* How many rows below the header could be the real one. The more there are, the more
 * likely it is that a cell of data equals a name. */
#define TITLE_ROWS_MAX 10

/* How well a row fits the command. Earlier members weigh more. */
struct fit {
	size_t n_names;
	/* It is the first row, and has several filled cells. Under another delimiter it
	 * looks like a title, and a cell such as "a|name|b" like a header. */
	bool is_first_of_table;
	size_t n_exact;
};

struct search {
	const struct sources *sources;
	char delimiter; /* with which the current rows were split */
	size_t n_rows;	/* rows seen with that delimiter */

	struct fit best;
	unsigned line;	     /* of the best row, or 0 */
	unsigned rival_line; /* of another row that fits as well, or 0 */
	/* The delimiters that give the best row, with several columns and with one. */
	char splitting[sizeof(DELIMITERS)], whole[sizeof(DELIMITERS)];
};

static int compare_fits(struct fit a, struct fit b)
{
	if (a.n_names != b.n_names)
		return a.n_names > b.n_names ? 1 : -1;
	if (a.is_first_of_table != b.is_first_of_table)
		return a.is_first_of_table ? 1 : -1;
	return (a.n_exact > b.n_exact) - (a.n_exact < b.n_exact);
}

static void consider(struct search *x, const struct row *r, unsigned line)
{
	struct header_matches m = header_match(&x->sources->command, r);
	struct fit fit = {m.n_names, x->n_rows == 0 && row_n_filled(r) > 1,
			  m.n_exact};
	int order = compare_fits(fit, x->best);

	x->n_rows++;
	if (m.n_names == 0 || order < 0)
		return;
	if (order > 0)
		*x = (struct search){x->sources, x->delimiter, x->n_rows, fit,
				     .line = line};
	char *delimiters = r->n > 1 ? x->splitting : x->whole;

	if (line != x->line)
		x->rival_line = line;
	else if (strchr(delimiters, x->delimiter) == NULL)
		delimiters[strlen(delimiters)] = x->delimiter;
}

static void refuse_rival(const struct search *x, const struct source *source)
{
	if (x->rival_line != 0)
		cli_usage(
			x->sources->verb,
			"%s: both line %u and line %u could be the header; "
			"remove the title, or name the separator with --colsep",
			sources_name(source), x->line, x->rival_line);
}

/* ---- The format of CSV ---- */

static void on_candidate(void *data, struct span row, unsigned line)
{
	struct search *x = data;
	char *value = span_copy(row);
	struct row r;

	sources_split(x->sources, value, &r);
	consider(x, &r, line);
	row_finish(&r);
	free(value);
}

struct wanted_row {
	unsigned line; /* 0: the first row */
	struct text text;
};

static void on_wanted_row(void *data, struct span row, unsigned line)
{
	struct wanted_row *w = data;

	if (w->line == 0)
		w->line = line;
	if (w->line == line)
		text_add(&w->text, row.at, row.len);
}

/* Return whether the header has blanks around a cell, outside of any quotes. */
static bool is_padded(struct sheet sheet, unsigned line)
{
	struct wanted_row exact = {.line = line}, trimmed = {.line = line};

	sheet.trims = false;
	sheet_read_top(&sheet, on_wanted_row, &exact);
	sheet.trims = true;
	sheet_read_top(&sheet, on_wanted_row, &trimmed);
	bool differs = exact.text.len != trimmed.text.len;

	text_finish(&exact.text);
	text_finish(&trimmed.text);
	return differs;
}

static void choose_delimiter(const struct search *x,
			     const struct source *source, struct sheet *sheet)
{
	const char *candidates = x->line != 0 ? x->splitting : SHEET_DELIMITERS;
	char why[GOSSIP_ERRMSG_SIZE];

	if (candidates[0] == '\0')
		sheet->delimiter = x->whole[0];
	else if (candidates[1] == '\0')
		sheet->delimiter = candidates[0];
	else if (sheet_guess_delimiter(sheet, candidates, why) < 0)
		cli_usage(x->sources->verb, "%s: %s", sources_name(source),
			  why);
}

void header_row_choose_format(const struct sources *s,
			      const struct source *source, struct sheet *sheet)
{
	const char given[] = {sheet->delimiter, '\0'};
	struct search x = {.sources = s};
	struct sheet trial = *sheet;

	trial.trims = true;
	for (const char *d = given[0] != '\0' ? given : DELIMITERS; *d != '\0';
	     d++) {
		x.delimiter = trial.delimiter = *d;
		x.n_rows = 0;
		sheet_read_top(&trial, on_candidate, &x);
	}
	refuse_rival(&x, source);
	if (sheet->delimiter == '\0')
		choose_delimiter(&x, source, sheet);
	sheet->trims = is_padded(*sheet, x.line);
}

/* ---- Among the loaded rows ---- */

/* Explain the refusal that would follow, if the header is further down. */
static void refuse_late_header(const struct sources *s,
			       const struct source *source)
{
	const char *value = source->values.base;

	for (size_t i = 0; i < source->n;
	     i++, value = sources_next_value(value)) {
		struct row r;

		sources_split(s, value, &r);
		if (header_match(&s->command, &r).n_certain > 0)
			cli_usage(
				s->verb,
				"%s: line %u looks like the header, but the "
				"rows above it could be data; remove them, or "
				"move the header to the top",
				sources_name(source), source->lines[i]);
		row_finish(&r);
	}
}

/* Return whether a row below the supposed header has as good a claim. A cell that only
 * repeats the name above it is data, unless an empty row sets it apart. */
static bool is_rival(struct header_matches header, struct header_matches row,
		     bool follows_gap)
{
	if (row.n_names != header.n_names)
		return row.n_names > header.n_names;
	if (row.n_exact != header.n_exact)
		return row.n_exact > header.n_exact;
	return follows_gap || row.first_column != header.first_column;
}

/* Refuse the header, the value with the given index, if it could be a title that has
 * a separator and a name, such as "Dose, first run". */
static void refuse_title(const struct sources *s, const struct source *source,
			 size_t index)
{
	const char *header = source->values.base;
	struct row names, r;

	for (size_t i = 0; i < index; i++)
		header = sources_next_value(header);
	sources_split(s, header, &names);
	struct header_matches matches = header_match(&s->command, &names);
	const char *value = sources_next_value(header);

	for (size_t i = index + 1; i < source->n && i <= index + TITLE_ROWS_MAX;
	     i++, value = sources_next_value(value)) {
		sources_split(s, value, &r);
		if (row_n_filled(&r) > 1 && !row_has_same_cells(&names, &r) &&
		    is_rival(matches, header_match(&s->command, &r),
			     source->lines[i] > source->lines[i - 1] + 1))
			cli_usage(s->verb,
				  "%s: both line %u and line %u could be the "
				  "header; remove the title, or if there is "
				  "none, refer to the columns by number",
				  sources_name(source), source->lines[index],
				  source->lines[i]);
		row_finish(&r);
	}
	row_finish(&names);
}

size_t header_row_find(const struct sources *s, const struct source *source)
{
	const char *value = source->values.base;
	struct search x = {.sources = s};
	size_t i = 0;

	for (bool is_table = false; i < source->n && !is_table;
	     i++, value = sources_next_value(value)) {
		struct row r;

		sources_split(s, value, &r);
		is_table = row_n_filled(&r) > 1;
		if (i == 0 || is_table)
			consider(&x, &r, source->lines[i]);
		row_finish(&r);
	}
	refuse_rival(&x, source);
	/* With several sources, the names may be those of another file. */
	if (x.line == 0 && s->n == 1 && header_has_certain_name(&s->command))
		refuse_late_header(s, source);
	if (x.line == 0)
		return 0;
	size_t index = x.line == source->lines[0] ? 0 : i - 1;

	refuse_title(s, source, index);
	return index;
}
