/* SPDX-License-Identifier: MIT */
/* Lets a node that is waiting to join take part in creating the cluster, by the
 * rules in bootstrap/core.h. Thread: the loop. */
#ifndef GOSSIP_BOOTSTRAP_H
#define GOSSIP_BOOTSTRAP_H

#include "gossip/bootstrap/core.h"
#include "gossip/gossip.h"

/* Advice for when the node that was chosen to create the cluster is lost. It is safe
 * whether or not that node has admitted others: a new state directory has no vote and
 * no membership marker, and the old one is not deleted. */
#define GOSSIP_BOOTSTRAP_REMEDY                                                \
	"if the cluster was never used and its creator is gone for good, "     \
	"stop all nodes, then start them with a new --state path"

struct gossip_bootstrap_config {
	/* The bootstrap list: n_list of the entries in gossip_config.joins. Borrowed. */
	char *const *list;
	size_t n_list;
	uint32_t expect;
	enum bootstrap_rank rank;
	uint64_t backup_hash;
	bool was_member;
	struct bootstrap_vote vote; /* the last vote that on_vote() stored */
	/* Must store vote durably, and return whether that succeeded. An empty vote
	 * must be stored too, because the node has to keep its id from then on. */
	bool (*on_vote)(void *data, const struct bootstrap_vote *vote);
	/* Called when this node is chosen. The callee must close this gossip instance,
	 * and create the cluster. */
	void (*on_create)(void *data);
	void *data;
};

/* Enable bootstrapping. Call this before gossip_start(). A node that is already a
 * member does not vote, and only watches the listed addresses (listed.c). */
void gossip_bootstrap_enable(struct gossip *g,
			     const struct gossip_bootstrap_config *config);

/* Return a message that says why the cluster has not been created yet, or "". It is
 * borrowed until the next iteration of the event loop. */
const char *gossip_bootstrap_waits(const struct gossip *g);

/* Return whether all names in the bootstrap list are resolved, but no live member
 * answers at any of the addresses. Always false unless bootstrapping is enabled. */
bool gossip_bootstrap_is_list_silent(const struct gossip *g);

#endif
