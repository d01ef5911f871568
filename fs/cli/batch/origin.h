/* SPDX-License-Identifier: MIT */
/* Parses the arguments of `map` that say where items come from and how they are
 * split. These functions exit on a usage error. */
#ifndef FS_CLI_BATCH_ORIGIN_H
#define FS_CLI_BATCH_ORIGIN_H

#include "fs/cli/batch/run/batch.h"

struct origin {
	/* Set by the options. */
	struct cli_words arg_files;
	const char *colsep;
	struct sources sources;

	const char *arg_file; /* the only one of arg_files, or NULL */
};

/* Check the options, and parse the sources that follow the command. Sets the
 * separator in format, and returns the number of words in the command. */
size_t origin_parse(struct origin *o, const struct cli *c,
		    struct row_format *format);

/* Open b->input, which borrows o. */
void origin_open(struct origin *o, const char *verb, const struct batch *b);

#endif
