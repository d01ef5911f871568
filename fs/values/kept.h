/* SPDX-License-Identifier: MIT */
/* Callers that wait until their changes in model/ or events/ are on disk.
 * Thread: the loop. */
#ifndef FS_VALUES_KEPT_H
#define FS_VALUES_KEPT_H

#include "fs/values/dirs.h"
#include "fs/vfs/vfs.h"

/* Call done(c, rc) when everything up to ticket is on disk (0 always is) and
 * boot_ms() has reached not_before_ms. After 10 s, rc is -ETIMEDOUT: the
 * outcome is unknown. */
void kept_wait(struct call *c, uint64_t ticket, uint64_t not_before_ms,
	       void (*done)(struct call *c, int rc));
/* Call this once per turn of the loop. Returns when the next call is due. */
uint64_t kept_tick(struct tree *t, uint64_t now_ms);

#endif
