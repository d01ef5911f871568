/* SPDX-License-Identifier: MIT */
/* How long this node is certain to keep something, measured by our own clock,
 * because the daemon that reports it may hang at any moment.
 *
 * Thread: any. */
#ifndef FS_CLI_RUN_LEFT_H
#define FS_CLI_RUN_LEFT_H

#include <stdint.h>

struct left {
	uint64_t asked_ms, until_ms; /* as boot_ms() counts */
	uint64_t term;		     /* of the election; 0 for a lease */
};

/* Read left_ms from the file at path and count it from before the file was
 * read, so that a delay cannot prolong it. Blocks for as long as the daemon
 * hangs. 0; -ENODATA: the file has no left_ms; or the error of reading it. */
int left_read(const char *path, struct left *out);

#endif
