/* SPDX-License-Identifier: MIT */
/* Finds the words of a command line that may name files. No I/O.
 *
 * A word without a placeholder is a *shared* path: all items name it. Words
 * with a placeholder, the item itself and its columns are *per-item* paths. */
#ifndef FS_BATCH_REUSE_PATHS_H
#define FS_BATCH_REUSE_PATHS_H

#include <stdint.h>

#include "fs/batch/input/script.h"

#define PATHS_SHARED_MAX   256
#define PATHS_PER_ITEM_MAX 64
#define PATHS_ORIGINS_MAX  48
#define PATHS_SHARED_BITS  59

enum path_trait {
	PATH_COMMAND = 1, /* a command name, which is looked up in $PATH */
	/* A script: it follows an interpreter, or has an extension such as .py. */
	PATH_SCRIPT = 2,
	PATH_WRITTEN = 4,  /* the target of > or >> */
	PATH_APPENDED = 8, /* the target of >> */
	PATH_ITEM = 16,	   /* the path is the item itself */
	/* The path uses all columns of the item, so it is assumed to differ for
	 * each item. */
	PATH_UNIQUE = 32,
	/* A word of a shell script, in which $1 refers to the first column. */
	PATH_SHELL = 64,
	PATH_READ = 128, /* a --basefile, or a path used only after < */
	PATH_PART = 256, /* the path was found inside a longer word */
	/* Probably an output: for another item or in an earlier run, the same
	 * command-line word or input column named a file that the command
	 * created. */
	PATH_CREATED = 512,
};

struct path {
	char *name;
	unsigned traits;
	/* A mask with one bit set, which identifies the command-line word or
	 * input column that produced this path. It is 0 for shared paths, and
	 * after the first PATHS_ORIGINS_MAX words and columns. */
	uint64_t origin;
};

struct path_list {
	struct path *at;
	size_t n, cap;
};

/* The paths of one command line. Set the members up to `appends`, whose
 * pointers are borrowed. Then call paths_add_words() or paths_add_script(). */
struct paths {
	const struct placeholder_syntax *syntax;
	const struct row_format *format;
	const char *home; /* $HOME, or NULL */
	bool appends;	  /* the columns are appended to the command */

	struct path_list shared;
	struct path_list patterns; /* words that contain a placeholder */
	/* Parts of words that contain a placeholder. They are expanded last. */
	struct path_list parts;
	/* Parts of words without a placeholder, which may become shared paths. */
	struct path_list shared_parts;
};

void paths_add_words(struct paths *p, char *const *words, size_t n);
void paths_add_script(struct paths *p, const struct script *s);
/* Add a file that is known to be an input. Call this after adding the command. */
void paths_add_input(struct paths *p, const char *name);

/* Return the per-item paths of item. path_list_finish() releases them. */
struct path_list paths_of_item(const struct paths *p, const char *item);
void path_list_finish(struct path_list *list);

/* Return the bit that stands for shared path i in the queue's `changed` mask.
 * In a very long command line, several paths have the same bit. */
static inline uint64_t paths_shared_bit(size_t i)
{
	return UINT64_C(1) << i % PATHS_SHARED_BITS;
}

/* Convert a mask of path.origin bits to its position in the queue's `changed`
 * mask, and back. The low bits of `changed` stand for the shared paths. The
 * bits above them record which words or columns named a file that a command
 * created. Bits that do not fit are dropped. */
uint64_t paths_bits_of_origins(const struct paths *p, uint64_t origins);
uint64_t paths_origins_in(const struct paths *p, uint64_t bits);

#endif
