/* SPDX-License-Identifier: MIT */
/* Explains "Permission denied" and "Operation not permitted": which right the caller lacks,
 * and how to get it, or who has it.
 *
 * Thread: the main one. */
#ifndef FS_CLI_DENIED_H
#define FS_CLI_DENIED_H

struct text;

/* Remember what the subcommand works on. Both strings are copied, and queue is NULL for
 * the top level. */
void denied_remember(const char *mount_dir, const char *queue);

/* Remember that membership of the mount's group is not enough for the subcommand. */
void denied_require_owner(void);

/* Like strerror(-rc). For -EACCES, ask the daemon what the caller lacks, and add the
 * remedy. For -EPERM after denied_require_owner(), say so if the caller is not the owner.
 * The text is valid until the next call. */
const char *denied_strerror(int rc);

enum denied_object {
	DENIED_KEY,
	DENIED_QUEUE,
};

/* After -EPERM for a change of the object, append to hint who may change it, with a
 * leading space. Append nothing if the caller owns the mount or the queue. */
void denied_add_owners(struct text *hint, enum denied_object object);

#endif
