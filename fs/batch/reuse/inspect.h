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
	uint64_t changed_us; /* for rule_unrecorded(); 0: not a regular file */
	bool is_empty;	     /* a shared file or directory without contents */
};

/* Learn the name of this node from its mount. Call this first. */
void inspect_init(int mount_fd);
const char *inspect_node(void);

/* Get only the role, and a version that shows whether a command has written to
 * the file. This takes one system call. */
struct file_state inspect_quickly(const char *path);

/* Inspect an item's own file. Its contents are not read. */
struct inspection inspect_own(const char *path);

/* Inspect a shared file. An exact copy has the same version, because --basefile
 * makes a new one for each run. */
struct inspection inspect_shared(const struct path *path);

/* Wait for the next tick of the clock that stamps files, so that any later write
 * gives a new version. */
void inspect_await_tick(void);

#endif
