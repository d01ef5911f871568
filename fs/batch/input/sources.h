/* SPDX-License-Identifier: MIT */
/* Items of `map` that are known in advance: arguments after :::, the contents
 * of files after ::::, and table rows. Several sources produce their Cartesian
 * product, with the last source varying fastest. */
#ifndef FS_BATCH_INPUT_SOURCES_H
#define FS_BATCH_INPUT_SOURCES_H

#include <stdint.h>

#include "fs/batch/input/row.h"

struct source {
	const char *path;  /* of its file, - for stdin; or NULL */
	char *const *args; /* without a file */
	size_t n_args;

	struct text values; /* each is ended by a NUL */
	unsigned *lines;    /* where each value is in the file */
	size_t n, cap;
	size_t index, at; /* of the current value, and its offset */
};

/* Set the first group, and leave the rest zero. */
struct sources {
	const char *verb;
	bool is_null;	       /* values in files end with a NUL */
	bool is_table;	       /* --csv */
	char delimiter;	       /* of tables; 0: see sheet_read() */
	const char *separator; /* --colsep without --csv, or NULL */
	bool has_header; /* the first row of each file names its columns */

	struct row names; /* of all columns, if has_header */
	struct source *all;
	size_t n, cap;
	uint64_t n_left; /* items */
};

/* Return the number of words before the first ::: or ::::, or n. */
size_t sources_find(char *const *words, size_t n);

/* Add the sources that words describe, which begin with ::: or :::: and are
 * borrowed. This reads no file. Exits with 64 if they are wrong. */
void sources_parse(struct sources *s, char *const *words, size_t n);

void sources_add_file(struct sources *s, const char *path);

/* Return the name of source for messages. */
static inline const char *sources_name(const struct source *source)
{
	if (source->path == NULL)
		return ":::";
	return strcmp(source->path, "-") == 0 ? "input" : source->path;
}

/* Return whether items are written as row.h describes. */
static inline bool sources_are_quoted(const struct sources *s)
{
	return s->n > 1 || s->is_table;
}

/* Read all sources. Prints a message and exits if a source is invalid, or if
 * the number of items would exceed `most`. */
void sources_load(struct sources *s, uint64_t most);

/* Put the next item into out, NUL-terminated; n_left must not be 0. Returns
 * its line if the only source is a file, else 0. */
unsigned sources_next(struct sources *s, struct text *out);

#endif
