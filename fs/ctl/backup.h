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

/* Begin a backup for the caller of c. 0; -EPERM: it may not administer the
 * node; -EBUSY: too many are under way; -ENOMEM, ... */
int tree_backup_begin(const struct call *c, struct tree_backup **out);

/* Answer a read with the next bytes of b; it never waits. Valid replies: buf,
 * which is empty at the end; err EAGAIN: there are none yet; ENODATA: the node
 * lacks some values or events for the moment; ETIMEDOUT: the child was
 * ended. */
void tree_backup_read(struct call *c, struct tree_backup *b);

/* End b, complete or not. Takes b; accepts NULL. */
void tree_backup_end(struct tree_backup *b);

/* Reap the children of the backups that were ended. Returns when the next call
 * is due. */
uint64_t tree_backups_reap(struct tree *t, uint64_t now_ms);

/* Kill all children, and wait for them: this program ends, or is replaced. */
void tree_backups_cancel(struct tree *t);

#endif
