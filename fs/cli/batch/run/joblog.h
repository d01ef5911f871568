/* SPDX-License-Identifier: MIT */
/* The file of `map --joblog`: a line for each item, in the columns of GNU
 * parallel. */
#ifndef FS_CLI_BATCH_RUN_JOBLOG_H
#define FS_CLI_BATCH_RUN_JOBLOG_H

#include "fs/cli/batch/run/batch.h"

struct joblog {
	const char *path; /* borrowed */
	int fd;		  /* -1: there is no log */
	bool appends, is_shared, is_created, is_begun;
};

struct joblog_entry {
	const char *item, *key;
	uint64_t number;  /* position in the input, starting at 1 */
	uint64_t n_bytes; /* size of the item's standard output */
	bool has_failed;
};

/* Return whether joblog, the value of --joblog, names the same regular file as
 * path. If path is NULL, compare with the open file fd. */
bool joblog_is(const char *joblog, const char *path, int fd);

/* Open the job log, but leave its contents. +PATH appends to PATH, and - is stdout. Exits
 * with status 71 after an error. */
void joblog_open(struct joblog *log, const char *verb, const char *path);

/* Empty the log unless it is appended to, and write its header unless it has lines.
 * Further calls have no effect. Returns 0 or a negative errno. */
int joblog_begin(struct joblog *log);

/* Close the log. Remove it if joblog_open() has created it, and it was not begun. */
void joblog_close(struct joblog *log);

/* Append the job log line of an ended item to out, using the history of its
 * key. Returns 0 or a negative errno. */
int joblog_put(const struct cli_mount *m, const struct batch *b,
	       const struct joblog_entry *e, struct text *out);

#endif
