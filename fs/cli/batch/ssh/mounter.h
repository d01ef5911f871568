/* SPDX-License-Identifier: MIT */
/* Finds a way for this user to mount a node, whose files are in `dir`. It tries
 * to mount, in this order:
 *
 *   1. on dir/mnt;
 *   2. in a private directory below /tmp, the home or the runtime directory,
 *      because AppArmor may confine fusermount3 to those; dir/mnt is then a
 *      symbolic link to the mount point;
 *   3. on dir/mnt, in a user namespace. */
#ifndef FS_CLI_BATCH_SSH_MOUNTER_H
#define FS_CLI_BATCH_SSH_MOUNTER_H

#include <sys/types.h>

/* Choose how to mount, which may move this process into a user namespace.
 * Returns NULL, or the reason why mounting is impossible.
 *
 * Set may_use_namespace if the user's other processes need not see the mount.
 * `running` is the pid of the node's keeper or daemon, or 0. If there is such a
 * process, its mount point and namespace are used. */
const char *mounter_prepare(const char *dir, bool may_use_namespace,
			    pid_t running);

/* In a user namespace, make CAP_SYS_ADMIN survive execve(2), so that the daemon
 * can mount. Call this only in the process that starts the daemon. */
void mounter_pass_on_capability(void);

/* Return the mount point as the kernel lists it, or NULL if its parent is
 * missing or, outside dir, belongs to another user. It does not access the
 * mount. free() releases the result. */
char *mounter_path(const char *dir);

/* Create the mount point, and return mounter_path(); or NULL with errno. */
char *mounter_create(const char *dir);

/* After unmounting, remove the mount point if it is outside dir. */
void mounter_remove(const char *dir);

/* Return whether path is a directory that this user owns. In /tmp and /var/tmp,
 * another user can take any name that is free. */
bool mounter_owns_dir(const char *path);

#endif
