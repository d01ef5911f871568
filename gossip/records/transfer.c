/* SPDX-License-Identifier: MIT */
/* Tracks whether the records that we have may be only a part of what their sender has.
 *
 * Deltas are sorted by source, so events can arrive before the setting that retains them.
 * A class therefore applies such limits at the end of a transfer (S8). A transfer also
 * ends if its sender has sent more than a member can store. If the sender falls silent,
 * the limits are applied too, but the next delta continues the same transfer. */
#include "gossip/records/scuttlebutt_impl.h"

/* Counted in rounds, so that a pause of this process does not end a transfer. */
#define IDLE_ROUNDS_MAX 5
/* Drops are deferred while the records use at most the room for writes divided by this. */
#define DEFERRED_PART 4

uint64_t sb_transfer(const struct sb *s)
{
	return s->is_loading || s->transfer.is_active ? s->n_transfers + 1 : 0;
}

bool sb_may_defer_drops(const struct sb *s)
{
	return s->is_loading ||
	       (s->transfer.is_active && sb_may_write(s, 0, DEFERRED_PART));
}

void sb_transfer_begin_delta(struct sb *s)
{
	s->transfer.is_active = true;
}

void sb_transfer_end_delta(struct sb *s, const struct gossip_id *from,
			   bool has_more)
{
	struct sb_transfer *t = &s->transfer;

	if (has_more) {
		t->sender = *from;
		t->n_idle_rounds = 0;
		if (++t->n_deltas >
		    s->config.bytes_max / s->config.stream_bytes)
			sb_transfer_end(s);
	} else if (t->n_deltas == 0 || gossip_id_equal(from, &t->sender)) {
		sb_transfer_end(s);
	}
}

static void deactivate(struct sb *s)
{
	s->transfer = (struct sb_transfer){0};
	if (s->class->transferred != NULL)
		s->class->transferred(s->user);
}

void sb_transfer_tick(struct sb *s)
{
	if (s->transfer.is_active &&
	    ++s->transfer.n_idle_rounds > IDLE_ROUNDS_MAX)
		deactivate(s);
}

void sb_transfer_end(struct sb *s)
{
	s->n_transfers++;
	deactivate(s);
}
