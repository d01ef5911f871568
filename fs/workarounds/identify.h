/* SPDX-License-Identifier: MIT */
/* Delays a request until a helper thread has identified its caller.
 *
 * This happens before the request has changed anything. Its handler then runs from the
 * start, and gets the caller's identity through program.h. Thread: the loop. */
#ifndef FS_WORKAROUNDS_IDENTIFY_H
#define FS_WORKAROUNDS_IDENTIFY_H

#include "fs/workarounds/workarounds.h"

/* Return true if req is delayed until its caller is identified. It is then dispatched
 * again, or fails with EAGAIN, EINTR or EROFS. */
bool identify_defers(fuse_req_t req, const struct request *r);

#endif
