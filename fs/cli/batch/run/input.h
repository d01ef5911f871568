/* SPDX-License-Identifier: MIT */
/* Reads the items of `map` as they arrive: lines as in gossip/base/textfile.h, or
 * NUL-terminated strings. Items can also come from sources.h. */
#ifndef FS_CLI_BATCH_RUN_INPUT_H
#define FS_CLI_BATCH_RUN_INPUT_H

#include "fs/cli/batch/run/template.h"
#include "fs/cli/batch/input/sources.h"
#include "fs/cli/wait/tasks.h"

/* Set the members up to template, and zero the rest. */
struct input {
	const char *verb;
	int fd;
	char delimiter; /* '\n' or '\0' */
	/* Loaded sources to use instead of fd, or NULL. With sources, fd must
	 * always poll as readable. */
	struct sources *sources;
	/* The command that each item is checked against, or NULL. */
	const struct template *template;

	bool is_over;
	int status; /* nonzero after an input error was reported */
	size_t n_lines;
	bool has_warned, has_had_empty;
	/* With --colsep: the line number and column count of the first row, and
	 * the number of rows with another column count. */
	size_t first_line, first_width, n_unequal;
	/* Lines are held here until the first LF, which shows that CR does not end
	 * them. Input without one, and UTF-16, are held until they end. */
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
