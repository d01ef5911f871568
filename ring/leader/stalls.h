/* SPDX-License-Identifier: MIT */
/* The part of struct ring that knows which servers do not store the log. */
#ifndef RING_LEADER_STALLS_H
#define RING_LEADER_STALLS_H

#include "ring/common/message.h"
#include "ring/leader/progress.h"

struct stalls {
	struct message_stalls report; /* the newest one */
	uint64_t report_ms;	      /* when it was made or received */
	struct progress progress;     /* used by the leader only */
};

/* Get the cause that the report gives for a raft id, or RING_STALL_NONE. */
enum ring_stall stalls_of(const struct ring *r, uint64_t server);

void stalls_on_report(struct ring *r, const struct gossip_id *from,
		      struct bytes_in *body);
void stalls_on_cause(struct ring *r, const struct gossip_id *from,
		     struct bytes_in *body);
void stalls_on_leader(struct ring *r); /* the leader or the term has changed */
void stalls_run(struct ring *r);

#endif
