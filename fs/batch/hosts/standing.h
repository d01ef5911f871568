/* SPDX-License-Identifier: MIT */
/* Where the node of `up` has its directory, and what users must be told about it.
 *
 * The directory is $XDG_STATE_HOME/ringfs-up/HOSTNAME if that is on a local disk,
 * and otherwise the work directory in /var/tmp. Once a node has started, the
 * symbolic link $XDG_STATE_HOME/ringfs-up/HOSTNAME.link points to its directory. The
 * link outlives a state that is deleted, and leads to one that was made under another
 * hostname.
 *
 * In these functions, workdir is any work directory of this host (workdir.h). */
#ifndef FS_BATCH_HOSTS_STANDING_H
#define FS_BATCH_HOSTS_STANDING_H

#include <stdbool.h>

struct text;

/* Return the directory; it may not exist, or be NULL. free() releases it.
 *
 * up_workdir  the work directory of `up`, or NULL
 * login     the name by which the caller has reached this host, or ":" */
char *standing_dir(const char *workdir, const char *up_workdir,
		   const char *login);

/* Add a line to out for each thing that a user should know before a node starts in
 * dir: a state is gone, may be deleted, or was made under another hostname. */
void standing_warn(const char *workdir, const char *dir, struct text *out);

/* Record that a node has started in dir, or that it was removed on purpose. */
void standing_remember(const char *workdir, const char *dir);
void standing_forget(const char *dir);

/* Remove the directories that `up` creates below the home directory, if they
 * are empty. */
void standing_remove_empty(void);

/* Return what to do if instance_is_orphan(). free() releases it. */
char *standing_orphan_advice(const char *dir);

#endif
