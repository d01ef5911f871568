/* SPDX-License-Identifier: MIT */
/* Determines whether a READ for the page cache comes from a page fault or from
 * splice(2).
 *
 * Some kernels splice through the page cache, and then both send the same request.
 * Newer kernels bypass the cache, but that change was backported, so the version number
 * does not identify them. At the first request for pages, a helper thread therefore
 * splices a file of the mount. If that bypasses the cache, no page is ever refused.
 * Otherwise, the mappings of each caller are read from /proc.
 *
 * Thread: the loop. */
#ifndef FS_CALLERS_MAPPING_H
#define FS_CALLERS_MAPPING_H

#include "fs/vfs/call.h"

/* Pass the READ c to serve(), now or later. If it comes from a splice that could get
 * wrong data from the page cache, fail it with EINVAL instead (rule 2 in
 * vfs/pages.h). */
void mapping_admit(struct call *c, void (*serve)(struct call *c));

#endif
