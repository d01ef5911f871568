/* SPDX-License-Identifier: MIT */
/* Works out from the hosts' reports which rings exist, and which one to use.
 * These are helpers of plan.c, and do no I/O. */
#ifndef FS_CLI_BATCH_HOSTS_CENSUS_H
#define FS_CLI_BATCH_HOSTS_CENSUS_H

#include <assert.h>

#include "fs/cli/batch/hosts/plan.h"

#define IN(state)     (1U << HOST_##state)
#define ADMITTING     (IN(PROBING) | IN(PROBED) | IN(ACCEPTED) | IN(STARTING))
#define JOINING	      (IN(CONNECTING) | IN(GREETED) | ADMITTING)
#define PARTICIPATING (IN(GREETED) | ADMITTING | IN(MEMBER))
#define HAS_AGENT     (PARTICIPATING | IN(EXCLUDED))

static inline bool is_in(const struct plan *p, size_t i, unsigned states)
{
	assert(i < p->n_hosts);
	return (states & 1U << p->hosts[i].state) != 0;
}

static inline bool is_in_first_login(const struct plan *p, size_t i)
{
	return is_in(p, i, IN(CONNECTING)) && p->hosts[i].n_failures == 0;
}

static inline bool host_has_ring(const struct plan *p, size_t i,
				 const char *ring)
{
	return is_in(p, i, HAS_AGENT) && ring[0] != '\0' &&
	       strcmp(plan_node(p, i)->ring, ring) == 0;
}

/* Return whether the batch belongs in the ring of `up`. */
bool census_should_use_up_ring(const struct plan *p);

/* Return whether a batch's ring may be replaced with a new one: this
 * `map` has abandoned it, or it can never have a quorum again. */
bool census_may_replace(const struct plan *p, const char *ring);

/* Set p->ring to the best ring that the hosts have, if any is usable. */
void census_choose_ring(struct plan *p);

/* Return whether ring is down, and too few of its voters have answered to form
 * a quorum. Returns false until each host's first login has succeeded or
 * failed. */
bool census_lacks_majority(const struct plan *p, const char *ring);

/* Return whether no host reports work in p->ring. */
bool census_is_idle(const struct plan *p);

/* Return whether host i has begun the batch in a usable ring other than p->ring. */
bool census_has_other_ring(const struct plan *p, size_t i);

/* Add the voters of a batch's node to p->voters. */
void census_add_voters(struct plan *p, const struct node_facts *node);
/* Return whether host i is one of p->voters. */
bool census_was_voter(const struct plan *p, size_t i);
/* Return whether a host that has not confirmed its stop may have workers. */
bool census_may_have_workers_left(const struct plan *p);

#endif
