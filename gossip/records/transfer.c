/* SPDX-License-Identifier: MIT */
/* Tracks whether the records that we have may be only a part of what their sender has.
 *
 * Deltas are sorted by source, so events can arrive before the setting that retains them.
 * A class therefore applies such limits at the end of a transfer (S8). A transfer also
 * ends if its sender has sent more than a member can store.
 *
 * If the sender falls silent, or this member restarts, the rest is still missing. The
 * member is then stale, and the transfer lasts until it has all records of a member that
 * is not stale, or those of all reachable members (S9). */
#include "gossip/records/scuttlebutt_impl.h"

/* Counted in rounds, so that a pause of this process does not give up on the sender. */
#define IDLE_ROUNDS_MAX 5
/* Drops are deferred while the records use at most the room for writes divided by this. */
#define DEFERRED_PART 4

/* Return whether a transfer is unfinished, but nobody is sending it. */
static bool is_interrupted(const struct sb *s)
{
	return s->is_stale && s->class->transferred != NULL &&
	       !s->transfer.is_active && !s->is_loading;
}

uint64_t sb_transfer(const struct sb *s)
{
	return s->is_loading || s->transfer.is_active || is_interrupted(s)
		       ? s->n_transfers + 1
		       : 0;
}

/* An interruption can last for long, and must not use up the quota of a local writer. */
bool sb_may_defer_drops(const struct sb *s)
{
	if (is_interrupted(s) && !sb_is_fair(s, SB_BODY_MAX))
		return false;
	return s->is_loading ||
	       (sb_transfer(s) != 0 && sb_may_write(s, 0, DEFERRED_PART));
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

static void interrupt(struct sb *s)
{
	s->transfer = (struct sb_transfer){0};
	if (s->class->transferred == NULL)
		return;
	s->is_stale = true;
	for (size_t i = 0; i < s->n_members; i++)
		s->members[i].is_fetched = false;
}

/* Ask the next member for the rest, or end the transfer if all have answered. */
static void resume(struct sb *s)
{
	bool has_answer = s->n_members == 0 && !s->expects_members;

	for (size_t i = 0; i < s->n_members; i++) {
		const struct sb_member *m = &s->members[i];

		if (m->is_reachable && !m->is_fetched) {
			sb_ask_when_free(s, &m->id, SB_WHOLE);
			return;
		}
		has_answer |= m->is_fetched;
	}
	if (has_answer)
		sb_end_stale(s);
}

void sb_transfer_tick(struct sb *s)
{
	if (s->transfer.is_active &&
	    ++s->transfer.n_idle_rounds > IDLE_ROUNDS_MAX)
		interrupt(s);
	if (is_interrupted(s))
		resume(s);
	if (is_interrupted(s) && !sb_may_defer_drops(s))
		s->class->transferred(s->user);
}

void sb_transfer_end(struct sb *s)
{
	s->transfer = (struct sb_transfer){0};
	if (is_interrupted(s))
		return;
	s->n_transfers++;
	if (s->class->transferred != NULL)
		s->class->transferred(s->user);
}

void sb_end_stale(struct sb *s)
{
	bool ends_transfer = is_interrupted(s);

	s->is_stale = false;
	if (ends_transfer)
		sb_transfer_end(s);
}
