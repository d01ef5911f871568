/* SPDX-License-Identifier: MIT */
/* Backups in progress, each for one open ctl.
 *
 * A forked child writes the backup to a pipe. The child has a copy-on-write
 * snapshot of the daemon, so the backup is consistent while the event loop
 * continues. A slow reader delays only the child. Pages that the daemon changes
 * meanwhile need extra memory, up to the daemon's own size.
 *
 * Thread: the loop. */
#ifndef FS_CTL_BACKUP_H
#define FS_CTL_BACKUP_H

#include <stddef.h>
#include <stdint.h>

struct call;
struct tree;
struct tree_backup;

/* Start a backup for the caller of c. Returns 0; -EPERM if the caller may not
 * administer the node; -EBUSY if too many backups are running; or another negative
 * errno. */
int tree_backup_begin(const struct call *c, struct tree_backup **out);

/* Reply to a read with the next bytes of b, without blocking. An empty reply marks
 * the end. The read fails with EAGAIN if no bytes are ready, and with ETIMEDOUT if the
 * child was killed. */
void tree_backup_read(struct call *c, struct tree_backup *b);

/* End b, and kill its child if necessary. Takes ownership of b, which may be NULL. */
void tree_backup_end(struct tree_backup *b);

/* Reap the children of the backups that were ended. Returns when the next call
 * is due. */
uint64_t tree_backups_reap(struct tree *t, uint64_t now_ms);

/* Kill and reap all children, before the daemon exits or is upgraded. */
void tree_backups_cancel(struct tree *t);

#endif
