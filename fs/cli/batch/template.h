/* SPDX-License-Identifier: MIT */
/* The command of `map`, and what it becomes for each item. Pure. */
#ifndef FS_CLI_BATCH_TEMPLATE_H
#define FS_CLI_BATCH_TEMPLATE_H

#include "fs/cli/items/script.h"

#define TEMPLATE_SHELL "/bin/sh"

/* Set the first group, and call template_init(). */
struct template
{
	char *const *words; /* or none, for a script */
	size_t n_words;
	const char *source; /* of the script; or NULL */
	struct mark_syntax syntax;
	struct row_format format;

	struct script script;
	unsigned n_columns; /* that an item must have */
	bool appends;	 /* no mark names the item, so its columns are added */
	bool names_slot; /* it has the mark {%} */
};

/* Returns why the script cannot be used, as a sentence, or NULL. */
const char *template_init(struct template *t);

/* Find something that GNU parallel would take for a mark, and that is text here;
 * empty if there is none. */
struct span template_stray_mark(const struct template *t);

/* Return why the command cannot be run for item, or NULL. free() releases it. */
char *template_flaw(const struct template *t, const char *item);

/* Make the words of the command for item, terminated by NULL; for an item with a
 * flaw, of one that says so and fails. slot is what {%} stands for. free()
 * releases each word, and the array. */
char **template_fill(const struct template *t, const char *item,
		     const char *slot);

/* Add that command for a shell, without a newline. item has no flaw. */
void template_put(const struct template *t, const char *item, const char *slot,
		  struct text *out);

/* Make the name of a queue, which differs for different commands, working
 * directories, queues of the surrounding job, and variants, which may be NULL.
 * free() releases it. */
char *template_queue(const struct template *t, const char *dir,
		     const char *variant);

#endif
