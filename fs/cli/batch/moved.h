/* SPDX-License-Identifier: MIT */
/* Finds out when a directory of a path was put in its place. After `mv new data`
 * the files in data/ are others, although none of their times has changed.
 *
 * A rename sets the ctime of the directory, but not its mtime, and the mtime of
 * its parent. The next change of its entries hides that, so the first look at each
 * directory is remembered. Times are microseconds since 1970; 0: there is none. */
#ifndef FS_CLI_BATCH_MOVED_H
#define FS_CLI_BATCH_MOVED_H

#include <stddef.h>
#include <stdint.h>

/* Begins as {0}. */
struct moved {
	struct moved_dir *dirs;
	size_t n_bytes;
};

void moved_finish(struct moved *m);

/* Return the last move of a directory above path, which need not exist. Those of
 * a relative path end with the working directory. */
uint64_t moved_look(struct moved *m, const char *path);

/* The same if path is a regular file, else 0. */
uint64_t moved_us(struct moved *m, const char *path);

#endif
