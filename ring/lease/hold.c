/* SPDX-License-Identifier: MIT */
/* This node's lease, and its confirmations as a voter.
 *
 * Invariant: a node holds a lease only for the life that was up at the leader,
 * with no end proposed, when the leader made the grant. The leader ends that life
 * only after the lease, or on proof of death (ends.c).
 *
 * A grant names nodes, not lives. But it also names a log index, `changed`. For
 * each node that it covers, the leader has applied no up or down after that
 * index. The grant counts only if this life began by then, and is still up here
 * when that index is applied. So it is the life that the leader knows.
 *
 * A grant for several nodes names the last up or down of any node, which a
 * lagging node may not apply in time. Such a node also renews alone (gather.c). A
 * grant for one node names that node's own up, so it counts at once.
 *
 * A node that had no lease for a while may have missed a part of the log, and
 * would show offers that others have taken since. So a lease that begins, or
 * begins again, counts only when everything is applied here that the leader had
 * applied by then. What the leader applies later does not matter: a node that
 * is always a little behind keeps its lease. */
#include "ring/lease/lease_impl.h"

/* ---- The lease ---- */

bool hold_may_renew(const struct lease *l)
{
	return l->epoch != 0 && !l->is_telling &&
	       (l->raft.keeps_renewing ||
		(!l->raft.is_mute && !l->raft.is_deaf));
}

/* Run a thousandth slow, in case this node's clock is fast: no clock is off by
 * that much. */
uint64_t lease_log_ms(const struct lease *l, uint64_t now_ms)
{
	uint64_t past = now_ms > l->log_at_ms ? now_ms - l->log_at_ms : 0;

	return l->log_ms != 0 ? l->log_ms + past - past / 1000 : 0;
}

void lease_on_entry_time(struct lease *l, uint64_t now_ms, uint64_t log_ms,
			 uint64_t term)
{
	if (term <= l->log_term || log_ms >= lease_log_ms(l, now_ms))
		return;
	l->log_ms = log_ms;
	l->log_at_ms = now_ms;
	l->log_term = term;
}

/* Of one leader's grants, the one that travelled fastest gives the latest time,
 * and that is the best estimate. */
static void take_log_time(struct lease *l, const struct lease_packet *p)
{
	if (p->term < l->log_term ||
	    (l->log_term == p->term && p->log_ms <= lease_log_ms(l, l->now_ms)))
		return;
	l->log_ms = p->log_ms;
	l->log_at_ms = l->now_ms;
	l->log_term = p->term;
}

static bool names_self(const struct lease *l, const struct lease_packet *p)
{
	struct bytes_in lives = bytes_in_of(p->lives, p->lives_len);
	struct lease_lives in;

	while (lease_next_lives(&lives, &in))
		if (memcmp(&in.first, &l->config.id, sizeof(in.first)) <= 0 &&
		    memcmp(&in.last, &l->config.id, sizeof(in.last)) >= 0)
			return true;
	return false;
}

/* Put the grant in next into force if the changes that it waits for are applied
 * here, and its life is still up. */
static void take_next(struct lease *l)
{
	struct held next = l->next;

	if (next.epoch == 0 || l->is_telling ||
	    l->next_changed > l->raft.applied)
		return;
	l->next.epoch = 0;
	if (next.epoch != l->epoch)
		return;
	if (l->now_ms < lease_until_ms(l))
		next.index = l->held.index; /* the lease goes on */
	if (l->held.epoch != next.epoch || next.until_ms > l->held.until_ms)
		l->held = next;
	if (next.sent_ms > l->granted_ms)
		l->granted_ms = next.sent_ms;
}

/* A grant that is longer than the lease known here was either prolonged, or follows a raise
 * that this node has not applied. Only a prolongation extends the lead in elections. This
 * node can tell them apart when it has applied as much as the leader had. */
static void explain_longer(struct lease *l)
{
	const struct held *h = &l->longer;

	if (l->raft.applied >= h->index && l->raft.prolongation != 0 &&
	    h->until_ms - h->sent_ms > lease_grant_ms(l))
		l->long_ms = most(l->long_ms, h->until_ms);
}

/* A grant that waits for its explanation stays, or a node that always lags would get none. */
static void note_longer(struct lease *l, const struct held *grant)
{
	explain_longer(l);
	if (l->raft.applied >= l->longer.index &&
	    grant->until_ms - grant->sent_ms > lease_grant_ms(l))
		l->longer = *grant;
}

bool hold_lags(const struct lease *l)
{
	return l->awaited > l->raft.applied;
}

/* Of two grants that wait for changes, the one that waits for the earlier
 * change is kept. */
bool hold_on_grant(struct lease *l, const struct sent *sent,
		   const struct lease_packet *p)
{
	take_log_time(l, p);
	if (p->round > l->round)
		l->round = p->round;
	if (sent->epoch == 0 || sent->epoch != l->epoch ||
	    sent->epoch > p->changed || !names_self(l, p))
		return false;
	l->awaited = most(l->awaited, p->changed);
	if (l->next.epoch == l->epoch && l->next_changed < p->changed &&
	    l->now_ms < l->next.until_ms)
		return true;
	l->next = (struct held){.epoch = sent->epoch,
				.until_ms = sent->at_ms + p->duration_ms,
				.sent_ms = sent->at_ms,
				.index = p->applied};
	l->next_changed = p->changed;
	note_longer(l, &l->next);
	take_next(l);
	return true;
}

void hold_run(struct lease *l)
{
	take_next(l);
	explain_longer(l);
	bool is_held = lease_is_held(l, l->now_ms);

	if (is_held == l->was_held)
		return;
	l->was_held = is_held;
	l->out->is_changed = true;
}

uint64_t hold_next_ms(const struct lease *l)
{
	return l->was_held ? l->held.until_ms : UINT64_MAX;
}

/* ---- Queries ---- */

uint64_t lease_until_ms(const struct lease *l)
{
	return l->epoch != 0 && l->held.epoch == l->epoch ? l->held.until_ms
							  : 0;
}

uint64_t lease_held_length_ms(const struct lease *l)
{
	return l->held.until_ms - l->held.sent_ms;
}

uint64_t lease_long_until_ms(const struct lease *l)
{
	return least(l->long_ms, lease_until_ms(l));
}

bool lease_is_held(const struct lease *l, uint64_t now_ms)
{
	return now_ms < lease_until_ms(l) && l->raft.applied >= l->held.index;
}

uint64_t lease_granted_ms(const struct lease *l)
{
	return l->granted_ms;
}

/* ---- The voter (2) ---- */

/* Confirm the term only if it is on disk and no newer one is being written.
 * Before this node votes for another leader, it must take that leader's
 * term. */
void hold_on_confirm(struct lease *l, const struct gossip_id *from,
		     const struct lease_packet *p)
{
	struct lease_packet yes = {.kind = LEASE_CONFIRMED,
				   .term = p->term,
				   .round = p->round,
				   .server = l->raft.server};

	if (!l->raft.is_mute && p->term == l->raft.durable_term &&
	    p->term == l->raft.term)
		lease_send(l, from, &yes);
}
