/* SPDX-License-Identifier: MIT */
/* Expands the command of `map` for each item. No I/O. */
#ifndef FS_CLI_BATCH_RUN_TEMPLATE_H
#define FS_CLI_BATCH_RUN_TEMPLATE_H

#include "fs/cli/batch/input/script.h"
#include "fs/text/item.h"

#define TEMPLATE_SHELL "/bin/sh"

/* Set the members up to `format`, zero the rest, and call template_init(). */
struct template
{
	char *const *words; /* the command and its arguments; none with -c */
	size_t n_words;
	const char *source; /* the script of -c, or NULL */
	const char *shell;  /* --shell, or NULL */
	struct placeholder_syntax syntax;
	struct row_format format;

	struct script script;
	unsigned n_columns; /* minimum number of columns in an item */
	bool appends;	    /* no item placeholder: append the columns */
};

static inline const char *template_shell(const struct template *t)
{
	return t->shell != NULL ? t->shell : TEMPLATE_SHELL;
}

/* Parse the command. Returns an error message if its script is invalid, or NULL. */
const char *template_init(struct template *t);

/* Find text that is a placeholder in GNU parallel but literal here. Returns an
 * empty span if there is none. */
struct span template_stray_placeholder(const struct template *t);

/* Return why the command cannot be run for item, or NULL. free() releases it. */
char *template_check_item(const struct template *t, const char *item);

/* Build the NULL-terminated argv for item. If template_check_item() rejects the item,
 * the command prints the reason and fails. slot is the value of {%}. free()
 * releases each word and the array. */
char **template_make_argv(const struct template *t, const char *item,
			  const char *slot);

/* Append the command to out in shell syntax, without a newline. item must pass
 * template_check_item(). */
void template_put(const struct template *t, const char *item, const char *slot,
		  struct text *out);

/* Return a word for the command that is valid in a queue's name. free() releases it. */
char *template_program(const struct template *t);

/* Hash the command line together with `context`. The digest never decides whether a
 * result is used. */
void template_digest(const struct template *t, const char *context,
		     char out[ITEM_DIGEST_SIZE]);

#endif
