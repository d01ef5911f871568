/* SPDX-License-Identifier: MIT */
/* Decides from the state hashes at one log index which nodes have diverged.
 *
 * The hash that a majority of the voters reports counts as correct, even if the
 * leader's differs. Without such a majority, the verdict only lists the nodes
 * that disagree. This module does no I/O. */
#ifndef RING_LEADER_TALLY_H
#define RING_LEADER_TALLY_H

#include "ring/common/message.h"

/* There is room for all voters, however many other nodes answer. */
#define TALLY_OTHERS_MAX ((size_t)2 * MESSAGE_DIVERGED_MAX)
#define TALLY_MAX	 (TALLY_OTHERS_MAX + 16)
/* A node stays listed as diverged for this many rounds of comparison that
 * neither confirm nor clear it. */
#define TALLY_AGE_MAX 4

struct tally_answer {
	struct gossip_id node;
	uint64_t hash;
	bool is_voter;
};

struct hash_tally {
	size_t n_voters; /* including those that are silent */
	struct tally_answer answers[TALLY_MAX]; /* the leader's is the first */
	size_t n;
};

/* Record a node's hash. A second reply from the same node is ignored. */
void tally_add(struct hash_tally *t, const struct tally_answer *answer);
struct message_verdict tally_judge(const struct hash_tally *t,
				   const struct message_verdict *previous);
/* Return whether v lists node as diverged. */
bool tally_names(const struct message_verdict *v, const struct gossip_id *node);

#endif
