/* SPDX-License-Identifier: MIT */
/* Copies the files of --basefile into the working directory of a batch.
 *
 * The directory belongs to the user and may be shared between hosts, so
 * ownership is recorded in the directory itself. Each copied file gets a
 * marker: an empty file named after the batch and the copy's inode, size and
 * timestamps. A file without a marker is never replaced or removed, and nor is
 * one for which another batch also has a marker. */
#ifndef FS_CLI_BATCH_HOSTS_BASEFILE_H
#define FS_CLI_BATCH_HOSTS_BASEFILE_H

#include "fs/cli/batch/hosts/message.h"

/* On the caller's machine, add a file to job. Exits with status 64 if the file
 * cannot be used as a base file. */
void basefile_add(const char *verb, struct job *job, const char *path);

/* On a host, create the files that are missing or out of date. Returns an error
 * message, or NULL. */
const char *basefile_put_all(const char *workdir, const struct job *job);

/* Remove the files and directories that the batch created, except for files
 * that were modified since. */
void basefile_remove_all(const char *workdir);

#endif
