/* SPDX-License-Identifier: MIT */
/* Gives back a claim without a lock if its process, the claimant, dies before it has
 * closed the file (ringfs-tree.5). That covers the gap between open(2) and flock(2).
 *
 * The decision is made at the file's last close, which close(2) does not wait for:
 *
 *   the claimant has died during its open(2)    given back
 *   it is alive, or has exited with any status  the claim stays
 *   a signal has killed it                      given back
 *   its fate is not known (callers/fate.h)      the claim stays
 *
 * The kernel does not say when a file was closed. If the daemon has not run for a while, a
 * claimant that is dead by then may have closed its file first, so its claim stays too.
 *
 * Thread: the loop. */
#ifndef FS_KEYS_CLAIMANT_H
#define FS_KEYS_CLAIMANT_H

#include "fs/vfs/vfs.h"

/* All members are private. The empty set is all zero. */
struct claimants {
	struct claimant *by_handle;
	unsigned n_watched, n_watched_max;
	uint64_t tick_ms; /* when claimant_tick() has last run */
};

/* Call this when c has claimed a key with a file in keys/, before the reply. */
void claimant_add(struct call *c);
/* Call this when h has become a worker, and so gives its key back in any case. */
void claimant_forget(struct tree *t, const struct handle *h);
/* Call this at the last close of h. */
void claimant_on_close(struct tree *t, const struct handle *h);

/* Call this in each turn of the loop. Returns when the next call is due. */
uint64_t claimant_tick(struct tree *t, uint64_t now_ms);

/* Save and restore the claimant of h, if it has one, after all other data of h. */
void claimant_save(struct tree *t, const struct handle *h, struct buf *out);
void claimant_load(struct tree *t, const struct handle *h, struct bytes_in *in);

#endif
