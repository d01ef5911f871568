/* SPDX-License-Identifier: MIT */
/* The script of `map -c`. Items are never inserted into the script. Each
 * placeholder becomes a variable, whose value is passed as an argument. In outline:
 *
 *   gzip <{}  ->  ringfs_1=$1; shift 1; gzip <${0+"$ringfs_1"}
 *
 * This form expands to one word both inside and outside double quotes. The
 * scanner therefore needs little shell grammar, and even a misparse does not
 * execute an item as code. operand.h handles the places where a shell evaluates
 * the value of a variable. No I/O. */
#ifndef FS_CLI_BATCH_INPUT_SCRIPT_H
#define FS_CLI_BATCH_INPUT_SCRIPT_H

#include "fs/cli/batch/input/placeholder.h"

/* A placeholder and its position in the script. */
struct script_placeholder {
	struct placeholder placeholder;
	struct span source;
	/* The quote that encloses the placeholder: ' or $', or else empty. */
	const char *quote;
	size_t level; /* nesting depth of the command that receives the value */
	/* Never inline the value for display, because the shell could parse it
	 * as syntax. */
	bool needs_variable;
	/* Set in arithmetic, where bash evaluates a variable as code. */
	bool must_be_number;
	/* The placeholder follows >&, where bash expands a word twice. */
	bool is_expanded_twice;
};

struct script {
	struct span source;
	struct script_placeholder *placeholders;
	size_t n_placeholders, cap;
	bool is_bash;
	bool may_evaluate;   /* the item may reach arithmetic indirectly */
	bool expands_twice;  /* the item may be part of the word after >& */
	struct span bashism; /* syntax that a POSIX shell lacks, or empty */
	/* The script reads the columns through $1 to $9, $@ or $*. */
	bool reads_arguments;
	bool appends; /* the script does not use the item: append it */
};

/* Parse source, which is borrowed for as long as s is used. Returns an error
 * message, or NULL. */
const char *script_init(struct script *s,
			const struct placeholder_syntax *syntax,
			const char *source);

/* Append the script to out in the form that is passed to `sh -c`. It expects
 * the values of the placeholders as arguments, followed by the columns. */
void script_put(const struct script *s, struct text *out);

/* Append an equivalent script for display, with the values of r filled in. */
void script_put_for_display(const struct script *s, const struct row *r,
			    const char *slot, struct text *out);

#endif
