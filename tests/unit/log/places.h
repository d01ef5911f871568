/* SPDX-License-Identifier: MIT */
/* The invariant of holes 45, for the unit tests and the simulator.
 *
 * A place in the log is an index and its term. All logs that end at a place, and all
 * snapshots that are taken there, must have the same servers in the same roles. */
#ifndef TESTS_UNIT_LOG_PLACES_H
#define TESTS_UNIT_LOG_PLACES_H

#include <string.h>

#include "ring/log/group_impl.h"

#define N_PLACES 16381 /* a new place evicts the one in its slot */

static struct known_place {
	uint64_t index, term, hash;
} known_places[N_PLACES];

static inline void places_forget(void)
{
	memset(known_places, 0, sizeof(known_places));
}

static inline bool places_agree(uint64_t index, uint64_t term,
				const struct raft_configuration *c)
{
	struct known_place *p = &known_places[(index + 1000 * term) % N_PLACES];
	uint64_t hash = 0;

	for (unsigned i = 0; i < c->n; i++)
		hash += c->servers[i].id * (1 + (unsigned)c->servers[i].role);
	if (p->index != index || p->term != term)
		*p = (struct known_place){index, term, hash};
	return p->hash == hash;
}

static inline bool places_accept_log(const struct group *g)
{
	uint64_t last = libraft_last_index(g);

	return libraft_is_installing(g) ||
	       places_agree(last, libraft_term_at(g, last), libraft_servers(g));
}

static inline bool places_accept_snapshot(const struct group *g)
{
	struct raft_snapshot s = {0};
	bool replaced = false;

	if (g->meta.snapshot.len == 0)
		return true;
	if (group_io_snapshot(&g->meta.snapshot, &s, &replaced) != 0)
		return false;
	bool agrees = places_agree(s.index, s.term, &s.configuration);

	raft_configuration_close(&s.configuration);
	return agrees;
}

#endif
