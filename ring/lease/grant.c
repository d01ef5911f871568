/* SPDX-License-Identifier: MIT */
/* The leader grants leases (2).
 *
 * It asks the voters, in numbered rounds, to confirm its term. A renewal that
 * arrives notes the number of the last round begun. It is granted when a
 * majority of the voters has confirmed a round with a higher number, in this
 * term. The numbers rise, so a voter's latest answer covers all earlier rounds,
 * and several rounds may be under way: a distant voter is no reason to begin
 * again.
 *
 * Why this is enough: a majority that confirmed after the renewal came has a
 * voter in common with every majority that has elected a later leader, or that
 * commits a configuration after this one. That voter confirmed before it took
 * the later term. So each grant of an old leader is for a renewal that was sent
 * before the new leader's election, and it expires one lease (plus margin)
 * after that.
 *
 * The lease can be changed by an entry (5). Each grant states its duration, and a holder
 * counts only that, whichever lease it has applied itself. Its watchdogs and its herald get
 * their deadlines from the same grant. So there is never a second holder if every leader
 * waits as long as any grant that may still be held:
 *
 * - Raising. A leader grants the longer lease only after it has applied the entry. So the
 *   entry is committed, and every later leader applies it before it acts (3).
 * - Lowering. The same entry prolongs all leases by the duration of the old grants (34).
 *   Each node counts that time from when it applies or loads the entry. The leader that
 *   commits the entry applies it at once, so all old grants are for renewals that were sent
 *   before any node began to count. This includes those of a deposed leader, by the argument
 *   above. A further change can only extend the prolongation, and a leader removes it only
 *   when it has waited for all of it.
 *
 * `recover-quorum` on a node that has missed a raise is the exception, because it discards
 * committed entries. */
#include <assert.h>

#include "gossip/base/util.h"
#include "ring/lease/lease_impl.h"

#define ROUND_LEAST_MS 10 /* between rounds that were not answered */
#define ASKED_MAX      16 /* waiting renewals of one node */

bool lease_word(const struct lease *l, const struct gossip_id *id)
{
	const struct row *row = lease_row(l, id);

	/* During its restart grace, a node is up although its daemon has exited. */
	return l->raft.is_leader && row != NULL && row->is_up &&
	       !row->has_proof && row->word;
}

static void asked_drop(struct lease *l, size_t i)
{
	struct row *from = lease_row(l, &l->asked[i].from);

	if (from != NULL)
		from->n_asked--;
	free(l->asked[i].lives);
	l->asked[i] = l->asked[--l->n_asked];
}

static void asked_clear(struct lease *l)
{
	while (l->n_asked > 0)
		asked_drop(l, l->n_asked - 1);
}

/* Write the nodes that are granted a lease. They must be up now, not just when
 * they asked, and no change of them may be proposed: their end may have been
 * proposed since (1). Nodes that are about to change leave gaps, so one range
 * that was asked for may be granted as several.
 *
 * Returns the index that the holders must have applied (hold.c). A range also
 * covers nodes that are down or forgotten, so only a grant for one node can name
 * less than the last change of all lives. */
static uint64_t put_granted(struct lease *l, const struct asked *a,
			    struct buf *lives)
{
	struct bytes_in in = bytes_in_of(a->lives, a->lives_len);
	struct lease_lives range;
	uint64_t changed = 0;

	while (lease_next_lives(&in, &range)) {
		const struct row *first = NULL, *last = NULL;
		size_t i = lease_place(l, &range.first);

		for (; i < l->n_rows; i++) {
			struct row *row = l->rows[i];

			if (memcmp(&row->life.id, &range.last,
				   sizeof(range.last)) > 0)
				break;
			if (row->is_up && !row->is_changing) {
				row->base_ms =
					most(row->base_ms, a->received_ms);
				changed = changed == 0 ? row->life.epoch
						       : l->changed;
				first = first != NULL ? first : row;
				last = row;
			} else if (row->is_up && first != NULL) {
				lease_put_lives(lives, &first->life.id,
						&last->life.id);
				first = NULL;
			}
		}
		if (first != NULL)
			lease_put_lives(lives, &first->life.id, &last->life.id);
	}
	return changed;
}

static uint32_t duration_ms(const struct lease *l)
{
	uint64_t promised_ms =
		l->promised_ms - least(l->promised_ms, l->now_ms);

	return (uint32_t)most(lease_grant_ms(l), promised_ms);
}

static void answer(struct lease *l, const struct asked *a, uint64_t round)
{
	uint64_t next_ms =
		l->renew_ms > l->now_ms ? l->renew_ms - l->now_ms : 0;
	struct buf lives = {0};
	const uint64_t changed = put_granted(l, a, &lives);
	const struct lease_packet p = {.kind = LEASE_GRANT,
				       .number = a->number,
				       .round = round,
				       .term = l->raft.term,
				       .changed = changed,
				       .applied = l->raft.applied,
				       .duration_ms = duration_ms(l),
				       .next_ms = (uint32_t)next_ms,
				       .log_ms = l->now_ms +
						 l->raft.log_offset_ms,
				       .lives = lives.base,
				       .lives_len = lives.len};

	lease_send(l, &a->from, &p);
	free(lives.base);
}

/* Get the highest round that a majority has confirmed. */
static uint64_t agreed(const struct lease *l)
{
	uint64_t best = 0;

	for (size_t i = 0; i < l->n_voters; i++) {
		size_t n = 0;

		for (size_t j = 0; j < l->n_voters; j++)
			n += l->voters[j].round >= l->voters[i].round;
		if (2 * n > l->n_voters)
			best = most(best, l->voters[i].round);
	}
	return best;
}

static void grant(struct lease *l)
{
	uint64_t round = agreed(l);

	for (size_t i = l->n_asked; i-- > 0;)
		if (l->asked[i].after < round) {
			answer(l, &l->asked[i], round);
			asked_drop(l, i);
		}
}

/* Is there a renewal that no round under way will grant? */
static bool wants_round(const struct lease *l)
{
	for (size_t i = 0; i < l->n_asked; i++)
		if (l->asked[i].after == l->begun)
			return true;
	return false;
}

static uint64_t round_again_ms(const struct lease *l)
{
	return l->round_ms + most(lease_period_ms(l) / 2, ROUND_LEAST_MS);
}

static void begin_round(struct lease *l)
{
	l->begun = l->round = most(l->round, l->begun) + 1;
	l->round_ms = l->now_ms;
	const struct lease_packet p = {
		.kind = LEASE_CONFIRM, .term = l->raft.term, .round = l->begun};

	for (size_t i = 0; i < l->n_voters; i++)
		lease_send(l, &l->voters[i].is.id, &p);
}

/* One round serves all waiting renewals. The next one begins when it has been
 * answered, or seems lost. No round begins while this node waits for its
 * children before it renews, because more renewals are on their way. */
static void run_rounds(struct lease *l)
{
	grant(l);
	if (l->gather.has_own)
		return;
	if (l->n_asked > 0 && ((wants_round(l) && agreed(l) == l->begun) ||
			       l->now_ms >= round_again_ms(l)))
		begin_round(l);
}

/* Note that a node was heard. It was alive when it learned of this round, so an
 * obituary from an earlier round comes from an old herald (10). */
static void note_heard(struct lease *l, struct row *row, uint64_t round)
{
	row->heard_ms = l->now_ms;
	row->round = most(row->round, round);
	if (row->has_proof && round > row->proof_round)
		row->has_proof = row->was_stopped = false;
}

static void take_word(struct row *row, const struct lease_packet *p)
{
	if (p->number <= row->word_number)
		return;
	row->word_number = p->number;
	row->word = p->word;
}

/* Keep a renewal until it can be granted. One that comes before the barrier
 * waits for that, too (3). If a node has too many waiting renewals, the newest
 * is dropped, so that the oldest is granted at some time. */
void leader_on_renewal(struct lease *l, const struct gossip_id *from,
		       const struct lease_packet *p)
{
	struct lease_walk w = lease_walk_of(p->lives, p->lives_len);
	struct row *sender = lease_row(l, from), *row;

	assert(l->raft.is_leader);
	while ((row = lease_walk_next(l, &w)) != NULL)
		if (row->is_up && !row->is_changing)
			note_heard(l, row, p->round);
	if (sender == NULL || sender->n_asked == ASKED_MAX)
		return;
	if (p->hops == 0)
		take_word(sender, p);
	l->asked =
		xgrown(l->asked, l->n_asked, &l->cap_asked, sizeof(*l->asked));
	l->asked[l->n_asked++] =
		(struct asked){.from = *from,
			       .number = p->number,
			       .received_ms = l->now_ms,
			       .after = l->begun,
			       .lives = memcpy(xmalloc(p->lives_len + 1),
					       p->lives, p->lives_len),
			       .lives_len = p->lives_len};
	sender->n_asked++;
}

void leader_on_confirmed(struct lease *l, const struct gossip_id *from,
			 const struct lease_packet *p)
{
	if (!l->raft.is_leader || p->term != l->raft.term ||
	    p->round > l->begun)
		return;
	for (size_t i = 0; i < l->n_voters; i++) {
		struct voter *v = &l->voters[i];

		if (v->is.server == p->server && lease_same(&v->is.id, from))
			v->round = most(v->round, p->round);
	}
}

/* ---- Leading ---- */

/* Forget the changes that were proposed in this term. They may still be
 * committed, by the next leader, too. But that one grants nothing before its
 * barrier, and has applied them by then. */
void leader_end_term(struct lease *l)
{
	asked_clear(l);
	for (size_t i = 0; i < l->n_rows; i++)
		leader_forget(l, l->rows[i]);
}

/* Drop the waiting renewals only: a leader whose disk stalls may lead again in
 * the same term. */
void leader_pause(struct lease *l)
{
	asked_clear(l);
}

/* Round numbers are not reset between terms, so that an old answer cannot count
 * for a new round. */
void leader_begin(struct lease *l)
{
	l->since_ms = l->seen_ms = l->now_ms;
	l->round_ms = 0;
	l->check_ms = UINT64_MAX;
	for (size_t i = 0; i < l->n_rows; i++)
		leader_on_sign(l, l->rows[i]);
	for (size_t i = 0; i < l->n_obits; i++)
		leader_on_obit(l, &l->obits[i]);
}

void leader_finish(struct lease *l)
{
	asked_clear(l);
	free(l->asked);
}

void leader_run(struct lease *l)
{
	if (!l->raft.is_leader)
		return;
	leader_note_time(l, l->now_ms);
	if (!leader_may_act(l))
		return;
	ends_run(l);
	run_rounds(l);
}

uint64_t leader_next_ms(const struct lease *l)
{
	uint64_t next = l->seen_ms + (l->lease_ms + 3) / 4;

	if (!l->raft.is_leader)
		return UINT64_MAX;
	if (leader_may_act(l) && l->check_ms < next)
		next = l->check_ms;
	if (leader_may_act(l) && l->n_asked > 0 && !l->gather.has_own &&
	    round_again_ms(l) < next)
		next = round_again_ms(l);
	return next;
}
