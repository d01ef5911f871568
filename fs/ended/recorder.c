/* SPDX-License-Identifier: MIT */
#include "fs/ended/recorder.h"

#include <stdlib.h>

#include "gossip/base/util.h"

/* Unwritten blocks are dropped beyond this size, as when the disk hangs. It must hold
 * the ends of one iteration of the loop. */
#define BACKLOG_BYTES_MAX (16u << 20)

void recorder_init(struct recorder *r, const struct ended_block *last)
{
	*r = (struct recorder){.serial = last->serial,
			       .mark = last->mark,
			       .after_us = last->mark.at.wall_us,
			       .is_replaying = last->mark.at.index != 0};
}

void recorder_finish(struct recorder *r)
{
	free(r->blocks.base);
	free(r->ends.base);
}

void recorder_seal(struct recorder *r)
{
	if (!r->is_dirty)
		return;
	const struct ended_block block = {
		.serial = ++r->serial,
		.written_us = wall_us(),
		.after_us = r->after_us,
		.mark = r->mark,
		.ends = bytes_in_of(r->ends.base, r->ends.len)};

	if (r->blocks.len > BACKLOG_BYTES_MAX)
		r->blocks.len = 0;
	ended_put_block(&r->blocks, &block);
	r->ends.len = 0;
	r->after_us = r->mark.at.wall_us;
	r->is_dirty = false;
}

/* A loaded state has no wall clock time, but is not newer than the present. */
static uint64_t ring_time_us(const struct recorder *r)
{
	return r->ring.wall_us != 0 ? r->ring.wall_us : wall_us();
}

static void move_mark_to_ring(struct recorder *r)
{
	r->mark.at = r->ring;
	r->mark.at.wall_us = ring_time_us(r);
	r->mark.newest_us = most(r->mark.newest_us, r->mark.at.wall_us);
	r->mark.n_ends = r->n_to_skip = 0;
	r->mark.is_settled = false;
	r->is_replaying = false;
	r->is_dirty = true;
}

static void leave_gap(struct recorder *r)
{
	recorder_seal(r);
	r->serial++;
	r->after_us = ring_time_us(r);
	r->is_dirty = true;
}

static bool is_at_mark(const struct recorder *r)
{
	return r->ring.index == r->mark.at.index &&
	       r->ring.log_ms == r->mark.at.log_ms &&
	       (r->ring.wall_us == 0 || r->ring.wall_us == r->mark.at.wall_us);
}

/* An entry that is newer than all recorded ones belongs to another log, whatever its
 * index. */
static bool is_before_mark(const struct recorder *r)
{
	return r->ring.index < r->mark.at.index &&
	       r->ring.wall_us <= r->mark.newest_us;
}

static void on_loaded(struct recorder *r)
{
	r->n_to_skip = 0;
	r->is_replaying = is_before_mark(r);
	if (r->is_replaying ||
	    (is_at_mark(r) && (r->mark.is_settled || r->mark.at.index == 0)))
		return;
	leave_gap(r);
	move_mark_to_ring(r);
	r->mark.is_settled = true;
}

static void on_begun(struct recorder *r)
{
	if (!r->is_replaying) {
		move_mark_to_ring(r);
	} else if (is_at_mark(r)) {
		r->is_replaying = false;
		r->n_to_skip = r->mark.is_settled ? UINT32_MAX : r->mark.n_ends;
	} else if (!is_before_mark(r)) {
		leave_gap(r);
		move_mark_to_ring(r);
	}
}

void recorder_on_step(struct recorder *r, enum ring_step step,
		      struct ring_position at)
{
	r->ring = at;
	if (step == RING_STEP_LOADED) {
		on_loaded(r);
	} else if (step == RING_STEP_BEGUN) {
		on_begun(r);
	} else if (!r->is_replaying && !r->mark.is_settled) {
		r->mark.is_settled = true;
		r->is_dirty = true;
	}
}

void recorder_on_end(struct recorder *r, const struct ring_end *end)
{
	if (r->is_replaying)
		return;
	if (r->n_to_skip > 0) {
		r->n_to_skip--;
		return;
	}
	/* One batch could push all other ends out of the files. Its ends count in the mark,
	 * because a replay must skip as many as any release has counted. */
	if (!end->is_in_batch_queue)
		ended_put_end(&r->ends, end);
	r->mark.n_ends++;
	r->is_dirty = true;
	if (r->ends.len >= ENDED_BLOCK_BYTES)
		recorder_seal(r);
}

void recorder_set_lineage(struct recorder *r, uint64_t lineage)
{
	if (lineage == 0 || lineage == r->mark.lineage)
		return;
	if (r->mark.lineage != 0) {
		leave_gap(r);
		if (r->is_replaying)
			move_mark_to_ring(r);
	}
	r->mark.lineage = lineage;
	r->is_dirty = true;
}
