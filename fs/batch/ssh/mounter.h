/* SPDX-License-Identifier: MIT */
/* Finds a way for this user to mount a node, whose files are in `dir`. In order:
 *
 *   1. on dir/mnt;
 *   2. in a private directory below /tmp, the home or the runtime directory,
 *      because AppArmor may confine fusermount3 to those; dir/mnt is then a
 *      symbolic link to the mount point;
 *   3. on dir/mnt, in a user namespace. */
#ifndef FS_BATCH_SSH_MOUNTER_H
#define FS_BATCH_SSH_MOUNTER_H

#include <stdbool.h>
#include <sys/types.h>

/* Choose the way, which may move this process into a user namespace. Returns NULL,
 * or the reason why mounting is impossible.
 *
 * may_hide  the mount need not be visible to the user's other processes
 * running   the node's keeper or daemon, whose choice is then adopted; or 0 */
const char *mounter_prepare(const char *dir, bool may_hide, pid_t running);

/* In a user namespace, let the programs that this process executes mount, too.
 * Call it only in the process that starts the daemon. */
void mounter_pass_on_capability(void);

/* Return the mount point as the kernel lists it, or NULL if its parent does not
 * exist. It does not access the mount. free() releases the result. */
char *mounter_path(const char *dir);

/* Create the mount point, and return mounter_path(); or NULL with errno. */
char *mounter_create(const char *dir);

/* After unmounting, remove the mount point if it is outside dir. */
void mounter_remove(const char *dir);

/* Return whether path is a directory of this user. In /tmp and /var/tmp, another user
 * can take any name that is free. */
bool mounter_owns_dir(const char *path);

#endif
