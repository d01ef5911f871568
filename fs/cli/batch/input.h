/* SPDX-License-Identifier: MIT */
/* The items of `map`, read as they come: lines that end with LF or CRLF, or
 * exact strings that end with a NUL. Or they are made from sources. */
#ifndef FS_CLI_BATCH_INPUT_H
#define FS_CLI_BATCH_INPUT_H

#include "fs/cli/batch/template.h"
#include "fs/cli/items/sources.h"
#include "fs/cli/wait/tasks.h"

/* Set the first group, and leave the rest zero. */
struct input {
	const char *verb;
	int fd;
	char delimiter; /* '\n' or '\0' */
	/* Loaded ones, or NULL. They replace fd, which must be readable at all
	 * times. */
	struct sources *sources;
	const struct template *template; /* items must fit it; may be NULL */
	/* A ::: among the arguments, or NULL. With it, an empty input is refused:
	 * a pipe from cron or ssh looks so. */
	const char *stray;

	bool is_over;
	int status;	   /* not 0 if something was refused, and reported */
	size_t n_repeated; /* items that had come before */
	size_t n_lines;
	bool has_warned, has_had_empty;
	/* The beginning of the current line, with room for a byte order mark,
	 * carriage returns, and a byte too many. */
	char line[ITEM_BYTES_MAX + 8];
	size_t len;
	size_t n_skipped; /* bytes of it for which there was no room */
};

/* Read once, and add the items that are complete to all, as TASK_NEW. */
void input_read(struct input *in, struct tasks *all);

#endif
