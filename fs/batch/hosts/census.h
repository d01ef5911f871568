/* SPDX-License-Identifier: MIT */
/* Works out from the hosts' reports which rings exist, and which one to use.
 * Private to plan.c. Pure. */
#ifndef FS_BATCH_HOSTS_CENSUS_H
#define FS_BATCH_HOSTS_CENSUS_H

#include <assert.h>

#include "fs/batch/hosts/plan.h"

#define IN(state)  (1U << HOST_##state)
#define ADMITTING  (IN(PROBING) | IN(PROBED) | IN(ACCEPTED) | IN(STARTING))
#define ON_ITS_WAY (IN(CONNECTING) | IN(GREETED) | ADMITTING)
#define TAKES_PART (IN(GREETED) | ADMITTING | IN(MEMBER))
#define HAS_AGENT  (TAKES_PART | IN(ASIDE))

static inline bool is_in(const struct plan *p, size_t i, unsigned states)
{
	assert(i < p->n_hosts);
	return (states & 1U << p->hosts[i].state) != 0;
}

static inline bool is_in_first_login(const struct plan *p, size_t i)
{
	return is_in(p, i, IN(CONNECTING)) && p->hosts[i].n_failures == 0;
}

static inline bool holds(const struct plan *p, size_t i, const char *ring)
{
	return is_in(p, i, HAS_AGENT) && ring[0] != '\0' &&
	       strcmp(plan_node(p, i)->ring, ring) == 0;
}

/* Return whether the batch belongs in the ring of `up`. */
bool census_should_be_guest(const struct plan *p);

/* Return whether ring was abandoned, by this caller or an earlier one, or can
 * never have a majority again. */
bool census_may_replace(const struct plan *p, const char *ring);

/* Set p->ring, unless no host has a usable one. */
void census_choose_ring(struct plan *p);

/* Return whether ring is down, and the hosts that have answered are too few to
 * revive it. Every host gets one attempt to log in. */
bool census_lacks_majority(const struct plan *p, const char *ring);

/* Return whether no host reports work in p->ring. */
bool census_is_idle(const struct plan *p);

/* Return whether host i has begun the batch in a usable ring other than p->ring. */
bool census_has_other_ring(const struct plan *p, size_t i);

/* Add the voters of a batch's node to p->voters. */
void census_note_voters(struct plan *p, const struct node_facts *node);
/* Return whether host i is one of p->voters. */
bool census_was_voter(const struct plan *p, size_t i);
/* Return whether a host is not connected, or one of p->voters was left out. */
bool census_misses_hosts(const struct plan *p);
/* Return whether a host that has not confirmed its stop may have workers. */
bool census_misses_workers(const struct plan *p);
/* Return whether this caller starts over, by --fresh or after a run with failures. */
bool census_discards_runs(const struct plan *p);
/* Ask for ACT_RECORD: of one ring, or of all that absent hosts may have of the runs
 * that this caller discards. */
void census_record_ring(struct plan *p, const char *ring,
			enum tombstone tombstone);
void census_record_discards(struct plan *p);
/* Return whether most voters of p->ring have not confirmed the cleanup. */
bool census_survives_cleanup(const struct plan *p);

#endif
