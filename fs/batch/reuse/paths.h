/* SPDX-License-Identifier: MIT */
/* Finds the words of a command line that may name files. Pure.
 *
 * A word without a placeholder is shared by all items. The other words, the item
 * and its columns are the item's own. */
#ifndef FS_BATCH_REUSE_PATHS_H
#define FS_BATCH_REUSE_PATHS_H

#include <stdint.h>

#include "fs/batch/input/script.h"

#define PATHS_SHARED_MAX  256
#define PATHS_OWN_MAX	  64
#define PATHS_ORIGINS_MAX 48
#define PATHS_SHARED_BITS 59

enum path_trait {
	PATH_COMMAND = 1,  /* it is searched for in $PATH */
	PATH_SCRIPT = 2,   /* by its position or its extension */
	PATH_WRITTEN = 4,  /* it follows > or >> */
	PATH_APPENDED = 8, /* it follows >> */
	PATH_ITEM = 16,	   /* it is the item itself */
	PATH_UNIQUE = 32,  /* it is derived from the whole item */
	PATH_SHELL = 64,   /* a word of -c SCRIPT, in which $1 is a column */
	PATH_READ = 128,   /* it is a --basefile, or appears only after < */
	PATH_PART = 256,   /* it was found inside a longer word */
	/* Some command has created a file of the same origin. */
	PATH_CREATED = 512,
};

struct path {
	char *name;
	unsigned traits;
	/* For an own path, a bit that stands for its word or column; or 0. */
	uint64_t origin;
};

struct path_list {
	struct path *at;
	size_t n, cap;
};

/* Set the first group, which is borrowed, and then add the command. */
struct paths {
	const struct placeholder_syntax *syntax;
	const struct row_format *format;
	const char *home; /* or NULL */
	bool appends;	  /* the columns follow the words of the command */

	struct path_list shared;
	struct path_list patterns; /* of the items' own paths */
	struct path_list parts; /* likewise with PATH_PART; these come last */
	struct path_list mentions; /* parts of words that may be shared paths */
};

void paths_add_words(struct paths *p, char *const *words, size_t n);
void paths_add_script(struct paths *p, const struct script *s);
/* Add a file that is known to be an input. Call this after adding the command. */
void paths_add_input(struct paths *p, const char *name);

/* Give the item's own paths; path_list_finish() releases them. */
struct path_list paths_of_item(const struct paths *p, const char *item);
void path_list_finish(struct path_list *list);

/* Return the bit of the shared path i in the queue's set of changed files. In a
 * very long command line, several paths have the same bit. */
static inline uint64_t paths_bit(size_t i)
{
	return UINT64_C(1) << i % PATHS_SHARED_BITS;
}

/* The higher bits of that set are the origins of the own files that commands have
 * created, as far as there is room. These functions convert in each direction. */
uint64_t paths_bits_of_origins(const struct paths *p, uint64_t origins);
uint64_t paths_origins_in(const struct paths *p, uint64_t bits);

#endif
