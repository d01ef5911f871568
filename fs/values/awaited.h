/* SPDX-License-Identifier: MIT */
/* Makes readers of model/ wait for the values that were written before a commit.
 *
 * Commits and values travel separately, so a lock or a job can overtake a value. But a
 * node's commit names the version of its values (struct ring_node). A request that reads
 * model/ waits until this node has the versions that its log has named by then.
 *
 * A removed value has a grace period, in which a new one may follow. The request also
 * waits for that of its name, or a listing for all that have begun by then.
 *
 * A version can be lost with its node. So the wait ends after --op-timeout, and nobody
 * waits for that version again. Thread: the loop. */
#ifndef FS_VALUES_AWAITED_H
#define FS_VALUES_AWAITED_H

#include "fs/vfs/vfs.h"

/* Return true if req, which reads name or with NULL all names, must wait. It is then
 * dispatched again later. */
bool awaited_defers(fuse_req_t req, const char *name);

/* Call this once per turn of the loop. Returns when the next call is due. */
uint64_t awaited_tick(struct tree *t, uint64_t now_ms);
void awaited_finish(struct tree *t);

#endif
