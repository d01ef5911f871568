/* SPDX-License-Identifier: MIT */
/* A ballast file reserves the disk space that the new program needs in an upgrade.
 *
 * At startup the daemon replaces DIR/boot, and SQLite recreates its -shm and -wal
 * files. In an upgrade the old program is gone by then, so a full disk would stop the
 * node. The new program therefore allocates DIR/ballast in its check before the
 * upgrade, when a failure is still harmless. It removes the file just before it needs
 * the space. */
#ifndef FS_DAEMON_STATE_BALLAST_H
#define FS_DAEMON_STATE_BALLAST_H

#define BALLAST_MIB 1 /* each of the three -shm files takes 32 KiB */

/* Allocate the ballast in the state directory dir. Blocks for a few seconds at most.
 * 0, -ETIMEDOUT if the disk does not answer, or -ENOSPC, -EDQUOT, -EROFS, ... */
int ballast_make(const char *dir);

/* Remove the ballast, if there is one, from the directory dir_fd. Blocks. */
void ballast_release(int dir_fd);

/* Return whether the filesystem of the file fd reports enough free space for a ballast,
 * or does not report its size. This writes nothing, so the loop may call it. */
bool ballast_would_fit(int fd);

#endif
