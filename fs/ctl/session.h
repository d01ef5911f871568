/* SPDX-License-Identifier: MIT */
/* A worker's session: an open ctl that takes keys and reports their
 * results (ringfs-ctl(5)). The last close gives back all of its keys, like
 * closing a locked file in recover/, except for those with a hold (hold.h).
 * Thread: the loop. */
#ifndef FS_CTL_SESSION_H
#define FS_CTL_SESSION_H

#include "fs/ctl/stream.h"

extern const struct stream_form session_form;

/* Poll the sessions that have failing keys (brake.h), are stalled, or belong to the
 * top level. Returns the deadline for the next call. */
uint64_t sessions_tick(uint64_t now_ms);

/* Call this when a ctl command submits a ring request, and again when the request
 * completes. If it finishes a session's key, the record `lost` gets the flag
 * `finished`. Do not call it for forced finishes. */
void sessions_on_request(struct tree *t, const struct ring_request *request,
			 bool is_pending);

#endif
