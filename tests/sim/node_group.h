/* SPDX-License-Identifier: MIT */
/* The internals of a group, and of a machine, that the simulator needs. They
 * are separate from all code that includes gossip/, as ring/ and gossip/ have
 * identifiers in common. */
#ifndef TESTS_SIM_NODE_GROUP_H
#define TESTS_SIM_NODE_GROUP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct group;
struct machine;

/* Make the log's worker wait for room, or not. True if that is a change. */
bool group_set_waiting(struct group *g, bool waits);

/* Get the total bytes and entries that were given to the log's worker. */
void group_given(const struct group *g, uint64_t *bytes, uint64_t *entries);

/* True if this many bytes fit into the current segment, or into the
 * spare one. */
bool group_fits(const struct group *g, uint64_t bytes);

/* Make the group forget for how long it has lagged (ring/log/lag.h). */
void group_forget_lag(struct group *g);

/* Does this node feed the log to others? */
bool group_feeds(const struct group *g);

/* The invariant in tests/unit/log/places.h. The snapshot is checked only if its index
 * differs from *checked_snapshot, which is then updated. */
void group_forget_places(void);
bool group_has_right_servers(const struct group *g, uint64_t *checked_snapshot);

/* Forget a node that has been down for so long when a new one comes. */
void machine_set_memory(struct machine *k, uint64_t ms);

/* Get the leader's machine time and wall clock time from an entry. */
void entry_times(const void *entry, size_t len, uint64_t *now_ms,
		 uint64_t *wall_us);

#endif
