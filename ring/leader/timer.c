/* SPDX-License-Identifier: MIT */
/* The leader advances time in the state machine.
 *
 * With every entry, the state machine does some of the work that is due: it
 * expires done keys and wakes waiting keys. If there are no other entries, the
 * leader proposes empty ones, one at a time. */
#include <stdlib.h>

#include "gossip/base/util.h"
#include "ring/ring_impl.h"

#define RETRY_MS       100
#define CLOCK_CHECK_MS 1000 /* how often to check for a wall clock jump */

/* Convert a machine time to this node's clock. */
static uint64_t to_local_ms(const struct ring *r, uint64_t at)
{
	if (at == UINT64_MAX)
		return at;
	return at > r->log.base_ms
		       ? r->log.leader_since_ms + (at - r->log.base_ms)
		       : r->log.leader_since_ms;
}

/* Get the time at which something is due, by this node's clock. */
static uint64_t due_ms(const struct ring *r)
{
	struct machine_due due = machine_due(r->keys);
	uint64_t at = to_local_ms(r, due.ms);

	if (due.us == UINT64_MAX)
		return at;
	uint64_t now_us = wall_us();

	if (due.us <= now_us)
		return r->now_ms;
	return least(at, r->now_ms + least((due.us - now_us) / 1000 + 1,
					   CLOCK_CHECK_MS));
}

void timer_run(struct ring *r)
{
	struct buf b = {0};

	if (r->now_ms < timer_next_ms(r))
		return;
	ring_begin_entry(r, &b);
	if (ring_propose(r, &b) != 0)
		r->timer_retry_ms = r->now_ms + RETRY_MS;
	free(b.base);
}

uint64_t timer_next_ms(const struct ring *r)
{
	if (r->log.in_flight > 0) /* checked again when that entry is applied */
		return UINT64_MAX;
	uint64_t due = due_ms(r);

	return due > r->timer_retry_ms ? due : r->timer_retry_ms;
}
