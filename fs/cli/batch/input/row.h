/* SPDX-License-Identifier: MIT */
/* The columns of an item of `map`. An item is a single string, so a row of a
 * table, or a combination of arguments, is written as a shell would read it:
 *
 *   0.1 'two words' ''
 *
 * Such items are stored, so the way they are written must not change. No
 * I/O. */
#ifndef FS_CLI_BATCH_INPUT_ROW_H
#define FS_CLI_BATCH_INPUT_ROW_H

#include "gossip/base/textfile.h"

struct row_format {
	bool is_quoted; /* items consist of shell-quoted words */
	/* The --colsep at which each word is split into columns, or NULL. */
	const char *separator;
};

struct row {
	char *whole; /* the item; if quoted, its words joined by spaces */
	char **columns;
	size_t n, cap;
};

/* Return whether s needs no quoting in a shell. */
bool row_is_shell_safe(struct span s);

/* Add word to out, quoted for a shell if it needs that. */
void row_put_word(struct text *out, struct span word);

/* Split item, which may be any string. row_finish() releases the row. */
void row_init(struct row *r, const struct row_format *f, const char *item);
void row_finish(struct row *r);

/* Return column i without blanks at either end. */
static inline struct span row_trimmed(const struct row *r, size_t i)
{
	return span_trim((struct span){r->columns[i], strlen(r->columns[i])});
}

/* Return the number of columns that are not blank. */
size_t row_n_filled(const struct row *r);

/* Return whether b has the cells of a, in any order or case. */
bool row_has_same_cells(const struct row *a, const struct row *b);

/* Append a copy of column to r->columns. */
void row_add_column(struct row *r, struct span column);

#endif
