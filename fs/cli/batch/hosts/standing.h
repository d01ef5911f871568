/* SPDX-License-Identifier: MIT */
/* The standing node is the long-lived node that `ringfs up` runs on a host.
 * This module finds its directory, and warns about problems with it.
 *
 * The directory is $XDG_STATE_HOME/ringfs-up/HOSTNAME if that is on a local
 * disk, and otherwise the work directory in /var/tmp. Once a node has started,
 * the symbolic link $XDG_STATE_HOME/ringfs-up/HOSTNAME.link points to its
 * directory. The link reveals that a state directory has been deleted, and can
 * point to one that was created under another hostname.
 *
 * In these functions, workdir is any work directory of this host (workdir.h). */
#ifndef FS_CLI_BATCH_HOSTS_STANDING_H
#define FS_CLI_BATCH_HOSTS_STANDING_H

struct text;

/* Return the node's directory, which need not exist, or NULL. free() releases
 * it.
 *
 * up_workdir  the work directory of `up`, or NULL
 * login       the name by which the caller has reached this host, or ":" */
char *standing_dir(const char *workdir, const char *up_workdir,
		   const char *login);

/* Return whether dir is the mount point of this user's standing node on this host. */
bool standing_mounts_at(const char *dir);

/* Append warnings to out, one per line, before a node starts in dir: its state
 * is gone, is in a temporary directory, or was created under another
 * hostname. */
void standing_warn(const char *workdir, const char *dir, struct text *out);

/* Record that a node has started in dir, or that it was removed on purpose. */
void standing_remember(const char *workdir, const char *dir);
void standing_forget(const char *dir);

/* Remove the directories that `up` creates below the home directory, if they
 * are empty. */
void standing_remove_empty(void);

/* Return advice for the user of a node that runs although its state was
 * deleted. free() releases it. */
char *standing_orphan_advice(const char *dir);

#endif
