/* SPDX-License-Identifier: MIT */
/* Explains "Permission denied": which right the caller lacks, and how to get it.
 *
 * Thread: the main one. */
#ifndef FS_CLI_DENIED_H
#define FS_CLI_DENIED_H

/* Remember what the subcommand works on. Both strings are copied, and queue is NULL for
 * the top level. */
void denied_remember(const char *mount_dir, const char *queue);

/* Remember that membership of the mount's group is not enough for the subcommand. */
void denied_require_owner(void);

/* Like strerror(-rc). For -EACCES, ask the daemon what the caller lacks, and add the
 * remedy. The text is valid until the next call. */
const char *denied_strerror(int rc);

#endif
