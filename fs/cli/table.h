/* SPDX-License-Identifier: MIT */
/* A table for people. Each column is as wide as its widest cell; columns are
 * separated by two blanks, and lines have no trailing blanks.
 *
 * Start from {.n_columns = n, .left = the columns with words};
 * cli_table_finish() releases it. Thread: the main one. */
#ifndef FS_CLI_TABLE_H
#define FS_CLI_TABLE_H

#include <stddef.h>

struct text;

struct cli_table {
	size_t n_columns; /* at most 32 */
	unsigned left;	  /* bit set of the left-aligned columns */
	/* Columns that are left out, in this order, while the table is wider
	 * than the screen. The first column never is, so 0 ends the list. */
	unsigned char expendable[8];
	char **cells;
	size_t n_cells, cap;
};

/* Add the next cell, row by row. It is copied. */
void cli_table_add(struct cli_table *t, const char *cell);
void cli_table_printf(struct cli_table *t, const char *format, ...)
	__attribute__((format(printf, 2, 3)));

/* Let all tables fit a screen with so many columns; 0, as at first: any width. */
void cli_table_fit(size_t n_columns);

/* Append the table to out. */
void cli_table_put(const struct cli_table *t, struct text *out);
void cli_table_finish(struct cli_table *t);

#endif
