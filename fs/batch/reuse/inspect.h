/* SPDX-License-Identifier: MIT */
/* Reads the present state of a file, and identifies the disk that it is on.
 * Symbolic links are followed. A regular file has the role FILE_INPUT or
 * FILE_PROGRAM. Devices, pipes and the kernel's files count as absent. */
#ifndef FS_BATCH_REUSE_INSPECT_H
#define FS_BATCH_REUSE_INSPECT_H

#include "fs/batch/reuse/fingerprint.h"
#include "fs/batch/reuse/paths.h"

struct inspection {
	struct file_state state;
	/* Time of the last change, in microseconds since 1970. It is 0 unless
	 * this is a regular file, and for a file to which all items redirect
	 * their output. */
	uint64_t changed_us;
	/* The file or directory is empty. Set only for shared files. */
	bool is_empty;
};

/* Read this node's name from its mount. Call this before the other functions. */
void inspect_init(int mount_fd);
const char *inspect_node_name(void);

/* Return only the file's role and version, with a single system call. Comparing
 * two such versions shows whether a command has written to the file. */
struct file_state inspect_role_and_version(const char *path);

/* Inspect a per-item file (paths.h), without reading its contents. */
struct inspection inspect_item_file(const char *path);

/* Inspect a shared file (paths.h): one that is in the command line of every item.
 * The returned version does not depend on the inode number or the ctime, because
 * --basefile makes a new copy for each run. */
struct inspection inspect_shared_file(const struct path *path);

/* Wait for the next tick of the coarse clock that the kernel uses for file
 * timestamps, so that any later write changes the file's version. */
void inspect_wait_for_clock_tick(void);

#endif
