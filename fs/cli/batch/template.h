/* SPDX-License-Identifier: MIT */
/* The command of `map`, with the replacement strings of GNU parallel. Pure. */
#ifndef FS_CLI_BATCH_TEMPLATE_H
#define FS_CLI_BATCH_TEMPLATE_H

#include <stddef.h>

struct template
{
	char *const *words;
	size_t n_words;
	/* What stands for the item. NULL: {}, and then {.}, {/}, {//} and {/.}
	 * stand for its parts. */
	const char *mark;
};

/* Make the words of the command for item, terminated by NULL. If no word has a
 * replacement string, the item is added. free() releases each word, and the
 * array. */
char **template_fill(const struct template *t, const char *item);

/* Make the name of a queue, which differs for different commands, working
 * directories, and queues of the surrounding job. free() releases it. */
char *template_queue(const struct template *t, const char *dir);

#endif
