/* SPDX-License-Identifier: MIT */
/* The part of struct ring that compares state hashes with other nodes. */
#ifndef RING_LEADER_AUDIT_H
#define RING_LEADER_AUDIT_H

#include "ring/leader/tally.h"

struct audit {
	struct message_audit round; /* the newest one */
	uint64_t round_ms;	    /* when it was begun or received */
	struct gossip_id parent;    /* the node that sent it */
	bool is_pending;	    /* this node has yet to compare its hash */
	struct hash_tally tally;    /* empty unless this node began the round */

	/* This node has compared its hash since it started. */
	bool has_answered;
	bool has_rival; /* its status shows the leader of a fork */
	/* The diverged nodes that this node shows in its status. */
	struct message_verdict reported;
};

void audit_on_round(struct ring *r, const struct gossip_id *from,
		    struct bytes_in *body);
void audit_on_hash(struct ring *r, struct bytes_in *body);
/* Compare the hash if the round asks for the current index. Call this before each
 * entry is applied. */
void audit_compare(struct ring *r);
void audit_run(struct ring *r);

#endif
