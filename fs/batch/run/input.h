/* SPDX-License-Identifier: MIT */
/* Reads the items of `map` as they arrive: lines that end with LF or CRLF, or
 * NUL-terminated strings. Items can also come from sources.h. */
#ifndef FS_BATCH_RUN_INPUT_H
#define FS_BATCH_RUN_INPUT_H

#include "fs/batch/run/template.h"
#include "fs/batch/input/sources.h"
#include "fs/cli/wait/tasks.h"

/* Set the first group, and leave the rest zero. */
struct input {
	const char *verb;
	int fd;
	char delimiter; /* '\n' or '\0' */
	/* Loaded sources to use instead of fd, or NULL. With sources, fd must
	 * always poll as readable. */
	struct sources *sources;
	const struct template *template; /* items must fit it; may be NULL */
	/* A ::: that was treated as an ordinary argument, or NULL. If set,
	 * empty input is an error, because stdin may just be an unused pipe
	 * from cron or ssh. */
	const char *stray;
	bool is_arg_file; /* also accept UTF-16, and lines that end with CR */

	bool is_over;
	int status;	   /* nonzero after an input error was reported */
	size_t n_repeated; /* duplicate items */
	size_t n_lines;
	bool has_warned, has_had_empty;
	/* With --colsep: the first row, and how many others differ from it. */
	size_t first_line, first_width, n_unequal;
	/* With is_arg_file, input is held back until it proves to be plain lines.
	 * Other formats are decoded at the end of the file. */
	struct text held;
	bool is_plain;
	/* The start of the current line. The extra space is for a byte order
	 * mark, carriage returns, and one byte to detect overflow. */
	char line[ITEM_BYTES_MAX + 8];
	size_t len;
	size_t n_skipped; /* bytes that did not fit in line */
};

/* Read once, and add each complete item to `all` as TASK_NEW. */
void input_read(struct input *in, struct tasks *all);

#endif
