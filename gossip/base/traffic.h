/* SPDX-License-Identifier: MIT */
/* What the connections to a member report about the messages for it. With these facts, a
 * sender can tell a slow message from a lost one. */
#ifndef GOSSIP_BASE_TRAFFIC_H
#define GOSSIP_BASE_TRAFFIC_H

#include <stdint.h>

/* TCP may delay its acknowledgement of a few segments that have arrived. */
#define TRAFFIC_SLACK_BYTES 8192

struct traffic {
	uint64_t n_queued; /* bytes of all messages so far */
	/* The last so many of them are not yet acknowledged by the member's kernel. */
	uint64_t n_undelivered;
	uint64_t n_arriving; /* bytes of its incomplete messages to this node */
	/* Time since messages may last have been lost; UINT64_MAX: not lately. */
	uint64_t lost_ago_ms;
	bool is_stalled; /* undelivered bytes wait for a connection or a retransmission */
};

/* Return whether a copy of an earlier message would have to wait for the link. */
static inline bool traffic_has_backlog(const struct traffic *t)
{
	return t->n_undelivered > TRAFFIC_SLACK_BYTES;
}

#endif
