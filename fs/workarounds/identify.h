/* SPDX-License-Identifier: MIT */
/* Puts a request aside until a helper thread has identified its caller.
 *
 * This happens before the request has changed anything. Its handler then runs from the
 * start, and finds the result in program.h. Thread: the loop. */
#ifndef FS_WORKAROUNDS_IDENTIFY_H
#define FS_WORKAROUNDS_IDENTIFY_H

#include "fs/workarounds/workarounds.h"

/* Like workarounds_defer(). */
bool identify_defers(fuse_req_t req, const struct request *r);

#endif
