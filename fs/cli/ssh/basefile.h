/* SPDX-License-Identifier: MIT */
/* The files of --basefile, in the directory of a batch's commands.
 *
 * That directory is the user's, and hosts may share it. So whose a file is must
 * show there: beside each that a batch has made lies an empty one, its receipt,
 * which is named after the batch and the file's inode, size and times. A file
 * without a receipt is never replaced or removed, whatever its contents are. */
#ifndef FS_CLI_SSH_BASEFILE_H
#define FS_CLI_SSH_BASEFILE_H

#include "fs/cli/ssh/message.h"

/* On the caller's machine, add a file to job. Exits with 64 if it is unfit. */
void basefile_add(const char *verb, struct job *job, const char *path);

/* On a host, make those that are missing or out of date. Returns why that has
 * failed, or NULL. */
const char *basefile_put_all(const char *place, const struct job *job);

/* Remove what the batch has made, unless it was changed since. */
void basefile_remove_all(const char *place);

#endif
