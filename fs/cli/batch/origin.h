/* SPDX-License-Identifier: MIT */
/* Where the items of `map` come from, and how they are split, as its command line
 * says. These functions exit if that is wrong. */
#ifndef FS_CLI_BATCH_ORIGIN_H
#define FS_CLI_BATCH_ORIGIN_H

#include "fs/cli/batch/batch.h"

struct origin {
	/* Set by the options. */
	struct cli_words arg_files;
	const char *colsep;
	struct sources sources;
	bool has_new_option; /* release 1.1.0 would have refused the line */

	const char *arg_file; /* the one that counts, or NULL */
	const char *stray;    /* a ::: that is taken as an argument, or NULL */
};

/* Check the options, and find the sources behind the command. Sets the separator
 * of format, and returns the number of the command's words. */
size_t origin_parse(struct origin *o, const struct cli *c,
		    struct row_format *format);

/* Open b->input, which borrows o. */
void origin_open(struct origin *o, const char *verb, const struct batch *b);

#endif
