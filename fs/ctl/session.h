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

/* Track whether a ctl command is finishing a key that a session holds, so that the
 * session's `lost` record can have the flag `finished`. Call this with is_pending
 * set when the command submits request, and with it clear on completion. Do not
 * call it for forced finishes. */
void sessions_on_request(struct tree *t, const struct ring_request *request,
			 bool is_pending);

#endif
