/* SPDX-License-Identifier: MIT */
/* A worker's session: an open ctl that takes keys and reports their
 * results (ringfs-ctl(5)). The last close gives back all of its keys, like
 * closing a locked file in recover/, except for those with a hold (hold.h).
 * Thread: the loop. */
#ifndef FS_CTL_SESSION_H
#define FS_CTL_SESSION_H

#include "fs/ctl/stream.h"

extern const struct stream_form session_form;

/* Look after the sessions that have failing keys (brake.h), and those of the top level.
 * Returns when the next call is due at the latest. */
uint64_t sessions_tick(uint64_t now_ms);

/* Report that a request of ctl's commands was submitted, or has ended. If it finishes
 * the key of a session, the record `lost` says so. Not for forced finishes. */
void sessions_on_request(struct tree *t, const struct ring_request *request,
			 bool is_pending);

#endif
