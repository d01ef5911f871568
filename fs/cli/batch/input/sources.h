/* SPDX-License-Identifier: MIT */
/* Items of `map` that are known in advance: arguments after :::, the contents
 * of files after ::::, and table rows. Several sources produce their Cartesian
 * product, with the last source varying fastest. */
#ifndef FS_CLI_BATCH_INPUT_SOURCES_H
#define FS_CLI_BATCH_INPUT_SOURCES_H

#include <stdint.h>

#include "fs/cli/batch/input/header.h"

struct source {
	const char *path;  /* the file, "-" for stdin, or NULL for a ::: list */
	char *const *args; /* the entries of a ::: list */
	size_t n_args;

	struct text values; /* the loaded values, each NUL-terminated */
	unsigned *lines;    /* the line number of each value */
	size_t n, cap;
	bool has_detected_bars; /* as its separator */
	/* The current value's index, and its offset in `values`. */
	size_t index, at;
};

/* Set the members up to command, and zero the rest. */
struct sources {
	const char *verb;
	bool is_nul_separated; /* values in files end with a NUL */
	bool is_csv;	       /* --csv */
	char delimiter;	       /* the CSV separator; 0: detect it */
	const char *separator; /* --colsep without --csv, or NULL */
	bool has_header;       /* a row of each file names its columns */
	struct header_command command; /* shows which row that is */

	struct row names; /* with has_header: the names of all columns */
	struct source *all;
	size_t n, cap;
	uint64_t n_left; /* items that sources_next() has yet to return */
};

/* Return the number of words before the first ::: or ::::, or n. */
size_t sources_find_separator(char *const *words, size_t n);

/* Parse the ::: and :::: lists in words, which are borrowed and must begin with
 * such a separator. No file is read yet. Exits with status 64 on a usage
 * error. */
void sources_parse(struct sources *s, char *const *words, size_t n);

void sources_add_file(struct sources *s, const char *path);

/* Return the name of source for messages. */
static inline const char *sources_name(const struct source *source)
{
	if (source->path == NULL)
		return ":::";
	return strcmp(source->path, "-") == 0 ? "input" : source->path;
}

/* Return whether the items consist of shell-quoted columns (row.h). */
static inline bool sources_are_quoted(const struct sources *s)
{
	return s->n > 1 || s->is_csv;
}

/* Split one of the loaded values into its columns. row_finish() releases r. */
static inline void sources_split(const struct sources *s, const char *value,
				 struct row *r)
{
	struct row_format format = {sources_are_quoted(s), s->separator};

	row_init(r, &format, value);
}

static inline const char *sources_next_value(const char *value)
{
	return value + strlen(value) + 1;
}

/* Read all sources. Prints a message and exits if a source is invalid, or if
 * the number of items would exceed max_items. */
void sources_load(struct sources *s, uint64_t max_items);

/* Put the next item into out, NUL-terminated; n_left must not be 0. Returns its
 * line number if the only source is a file, else 0. */
unsigned sources_next(struct sources *s, struct text *out);

#endif
