/* SPDX-License-Identifier: MIT */
/* Detects when a parent directory of a path was renamed. After `mv new data`,
 * data/ has different files, although no file's timestamps have changed.
 *
 * A rename updates the directory's ctime and its parent's mtime, but not the
 * directory's own mtime. Any later change to its entries hides this, so the
 * first result for each directory is cached. Times are microseconds since 1970;
 * 0 means none. */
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

/* Return when a parent directory of path was last renamed. path need not exist.
 * For a relative path, the search stops at the working directory. */
uint64_t moved_look(struct moved *m, const char *path);

/* The same if path is a regular file, else 0. */
uint64_t moved_us(struct moved *m, const char *path);

#endif
