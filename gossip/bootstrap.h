/* SPDX-License-Identifier: MIT */
/* Lets a node that is waiting to join take part in creating the cluster, by the
 * rules in bootstrap/core.h. Thread: the loop. */
#ifndef GOSSIP_BOOTSTRAP_H
#define GOSSIP_BOOTSTRAP_H

#include "gossip/bootstrap/core.h"
#include "gossip/gossip.h"

/* Advice that holds whether or not the creator has admitted a node. A new path
 * has no vote and no membership marker, and nothing is deleted. */
#define GOSSIP_BOOTSTRAP_REMEDY                                                \
	"if the cluster was never used and its creator is gone for good, "     \
	"stop all nodes, then start them with a new --state path"

struct gossip_bootstrap_config {
	char *const *list; /* n_list of gossip_config.joins; borrowed */
	size_t n_list;
	uint32_t expect;
	enum bootstrap_rank rank;
	uint64_t backup_hash;
	bool was_member;
	struct bootstrap_vote vote; /* as last stored */
	/* Store the vote durably, even an empty one: from then on, the node must
	 * keep its id. Returns whether that has succeeded. */
	bool (*on_vote)(void *data, const struct bootstrap_vote *vote);
	/* Close the instance, and create the cluster. */
	void (*on_create)(void *data);
	void *data;
};

/* Call this before gossip_start(). A member only keeps its list up to date. */
void gossip_bootstrap_enable(struct gossip *g,
			     const struct gossip_bootstrap_config *config);

/* Say what the creation waits for, or "". Borrowed until the loop's next turn. */
const char *gossip_bootstrap_waits(const struct gossip *g);

/* Return whether this member's list is resolved, and no live member answers at any
 * of its addresses. False unless bootstrapping is enabled. */
bool gossip_bootstrap_is_list_silent(const struct gossip *g);

#endif
