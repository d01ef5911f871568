/* SPDX-License-Identifier: MIT */
/* Proves to the repair of another node that this member has a quorum.
 *
 * Having heard the leader proves nothing, because its messages may have waited in a
 * socket while this machine was paused. So the member submits a barrier after the
 * inquiry has arrived. The other node's state is locked by then, so the quorum that
 * commits the barrier does not include that node. Thread: loop. */
#ifndef FS_DAEMON_REPAIR_PROOF_H
#define FS_DAEMON_REPAIR_PROOF_H

#include "ring/ring.h"

#define PROOF_INQUIRIES 64 /* an older one counts as new if it asks again */

/* Starts as zeros, and must outlive the ring. Barriers are numbered from 1. */
struct proof {
	struct proof_inquiry {
		struct gossip_id id;
		uint64_t barrier; /* the first one after its arrival */
	} inquiries[PROOF_INQUIRIES];
	size_t n_seen;
	uint64_t last_submitted, last_committed;
	bool is_pending;
	struct ring_request request;
	struct ring_op op;
};

/* Return whether a barrier was submitted and committed since the first call with this
 * inquiry. If not, make sure that one is under way. */
bool proof_request(struct proof *p, struct ring *ring,
		   const struct gossip_id *inquiry, uint64_t now_ms);

#endif
