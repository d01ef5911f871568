/* SPDX-License-Identifier: MIT */
/* The script of `map -c`. No item ever becomes a part of it: each mark is
 * replaced by a variable, whose value the shell gets as an argument.
 *
 *   gzip <{}   ->   ringfs_1=$1; shift 1; gzip <${ringfs_1+"$ringfs_1"}
 *
 * That form is one word both inside and outside of double quotes. So the scanner
 * needs little of the shell's grammar, and where it errs, an item is still not
 * read as code. Pure. */
#ifndef FS_CLI_ITEMS_SCRIPT_H
#define FS_CLI_ITEMS_SCRIPT_H

#include "fs/cli/items/mark.h"

/* A mark, and where it stands. */
struct script_mark {
	struct mark mark;
	struct span source;
	bool is_single_quoted;
	/* In arithmetic, bash runs what a variable contains. */
	bool must_be_number;
};

struct script {
	struct span source;
	struct script_mark *marks;
	size_t n_marks, cap;
	bool reads_arguments; /* it has $1 or "$@", which are the columns */
	bool appends;	      /* nothing names the item, so it is added */
	/* Its words that may name a file which it reads, each ended by a NUL. */
	struct text words;
	/* Likewise, those that name what it runs: the first word of a command, and
	 * a second one with an extension, as in `python3 fix.py`. */
	struct text programs, sources;
};

/* source is borrowed until script_finish(). Returns why it cannot be used, as a
 * sentence, or NULL. */
const char *script_init(struct script *s, const struct mark_syntax *syntax,
			const char *source);
void script_finish(struct script *s);

/* Return whether value can stand for a mark that must be a number. */
bool script_is_number(struct span value);

/* Add the script for `sh -c`. Its arguments are the values of the marks, and
 * then the columns. */
void script_put(const struct script *s, struct text *out);

/* Add a script for people that does the same for r, without arguments. */
void script_put_for(const struct script *s, const struct row *r,
		    const char *slot, struct text *out);

#endif
