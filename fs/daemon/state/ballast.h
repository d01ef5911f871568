/* SPDX-License-Identifier: MIT */
/* A ballast file holds disk space for the start that follows an upgrade.
 *
 * A start replaces DIR/boot, and SQLite creates its -shm and -wal files again.
 * In an upgrade, that happens when the old program is gone, and a failure would
 * end the node. So the new program allocates DIR/ballast during its check, which
 * may still fail, and removes the file just before it needs the space. */
#ifndef FS_DAEMON_STATE_BALLAST_H
#define FS_DAEMON_STATE_BALLAST_H

#include <stdbool.h>

#define BALLAST_MIB 1 /* each of the three -shm files takes 32 KiB */

/* Allocate the ballast in the state directory dir. Blocks for a few seconds at most.
 * 0, -ETIMEDOUT if the disk does not answer, or -ENOSPC, -EDQUOT, -EROFS, ... */
int ballast_make(const char *dir);

/* Remove the ballast, if there is one, from the directory dir_fd. Blocks. */
void ballast_release(int dir_fd);

/* Return whether the filesystem of the file fd reports enough free space for a
 * ballast, or reports nothing. This writes nothing, so the loop may call it. */
bool ballast_would_fit(int fd);

#endif
