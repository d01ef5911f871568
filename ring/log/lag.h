/* SPDX-License-Identifier: MIT */
/* Decides whether this node has stopped following the log (rule 37).
 *
 * Renewing a lease needs no disk I/O, so a node whose disk hangs could hold its
 * keys forever without being able to work on them. A node is stalled after
 * LAG_STALL_MS in which
 *
 * - it lacked committed entries, and made no progress with its log or with a
 *   snapshot; or
 * - its log was full, so that it could not record the result of any job.
 *
 * A node can apply a few entries before it has stored them. As long as it
 * applies each within LAG_APPLY_MS, the first condition does not start a stall.
 * Applying entries does not end a stall, though, because the node would receive
 * keys and fall behind again.
 *
 * A candidate gets no entries until the election ends, so that time does not count.
 *
 * This module does no I/O, and is private to ring/log/. */
#ifndef RING_LOG_LAG_H
#define RING_LOG_LAG_H

#include <stdint.h>

#define LAG_STALL_MS 20000
#define LAG_APPLY_MS 3000

struct lag_view {
	uint64_t committed; /* according to the other nodes */
	uint64_t applied, stored;
	/* Increases while a snapshot is written or loaded. */
	uint64_t n_snapshot_steps;
	bool is_full; /* this log has no room, but a majority of the voters has */
	bool is_candidate;
};

/* The initial value is all zeros. */
struct lag {
	uint64_t progress, progress_ms; /* a counter, and when it last moved */
	uint64_t target, target_ms;	/* the index to apply, and since when */
	bool is_stalled;
};

/* Set lag->is_stalled. Call this several times a second. */
void lag_update(struct lag *lag, const struct lag_view *view, uint64_t now_ms);

#endif
