/* SPDX-License-Identifier: MIT */
/* The script of `map -c`. Items are never inserted into the script. Each
 * placeholder becomes a variable, whose value is passed as an argument.
 *
 *   gzip <{}   ->   ringfs_1=$1; shift 1; gzip <${ringfs_1+"$ringfs_1"}
 *
 * This form expands to one word both inside and outside double quotes. The
 * scanner therefore needs little shell grammar, and even a misparse does not
 * execute an item as code. operand.h handles the places where a shell
 * evaluates the value of a variable. Pure. */
#ifndef FS_BATCH_INPUT_SCRIPT_H
#define FS_BATCH_INPUT_SCRIPT_H

#include "fs/batch/input/placeholder.h"

/* A placeholder and its position in the script. */
struct script_placeholder {
	struct placeholder placeholder;
	struct span source;
	const char *quote;   /* the ' or $' that is open here, or "" */
	size_t level;	     /* nesting depth of the command that receives it */
	bool needs_variable; /* its value could be syntax if it were inlined */
	/* Set in arithmetic, where bash evaluates a variable as code. */
	bool must_be_number;
	bool is_expanded_twice; /* by bash, in the word after >& */
};

enum script_word {
	SCRIPT_FIRST = 'c', /* of a command */
	SCRIPT_ARGUMENT = 'a',
	SCRIPT_READ = '<',
	SCRIPT_WRITTEN = '>',
	SCRIPT_APPENDED = '+',
};

struct script {
	struct span source;
	struct script_placeholder *placeholders;
	size_t n_placeholders, cap;
	bool is_bash;
	bool may_evaluate;    /* the item may reach arithmetic indirectly */
	bool expands_twice;   /* the item may be part of the word after >& */
	struct span bashism;  /* syntax that a POSIX shell lacks, or empty */
	bool reads_arguments; /* it has $1 or "$@", which are the columns */
	bool appends;	      /* the script does not use the item: append it */
	/* Literal words that do not follow a >, each terminated by a NUL. */
	struct text words;
	/* All words, unquoted but not expanded. Each begins with its enum
	 * script_word, and ends with a NUL. */
	struct text names;
};

/* source is borrowed until script_finish(). Returns why it cannot be used, as a
 * sentence, or NULL. */
const char *script_init(struct script *s,
			const struct placeholder_syntax *syntax,
			const char *source);
void script_finish(struct script *s);

/* Add the script for `sh -c`. Its arguments are the values of the placeholders, and
 * then the columns. */
void script_put(const struct script *s, struct text *out);

/* Append an equivalent script for display, with the values of r filled in. */
void script_put_for(const struct script *s, const struct row *r,
		    const char *slot, struct text *out);

#endif
