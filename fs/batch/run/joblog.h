/* SPDX-License-Identifier: MIT */
/* The file of `map --joblog`: a line for each item, in the columns of GNU
 * parallel. */
#ifndef FS_BATCH_RUN_JOBLOG_H
#define FS_BATCH_RUN_JOBLOG_H

#include "fs/batch/run/batch.h"

struct joblog_entry {
	const char *item;
	uint64_t number;  /* in the input, from 1 */
	uint64_t n_bytes; /* of its standard output */
	bool has_failed;
};

/* Return whether joblog, the option's value, names the regular file at path. If
 * path is NULL, compare with the open file fd. */
bool joblog_is(const char *joblog, const char *path, int fd);

/* Make the file, with its header; +PATH appends to PATH, and - is stdout. Returns
 * its descriptor, or exits with 71. */
int joblog_open(const char *verb, const char *path);

/* Add the line of an item that has ended to out, from the history of its key. 0
 * or a negative errno of the mount. */
int joblog_put(const struct cli_mount *m, const struct batch *b,
	       const struct joblog_entry *e, struct text *out);

#endif
