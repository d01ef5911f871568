/* SPDX-License-Identifier: MIT */
/* Obituaries, which members keep for a leader until the down is applied (13).
 *
 * A herald sends the obituary to the leader, and to other members in case that
 * fails. These wait a moment, after which the down has mostly been applied.
 * Otherwise they send the obituary up the tree (way.c), where each node passes
 * on what it has not heard yet. */
#include <errno.h>

#include "gossip/base/mem.h"
#include "ring/lease/lease_impl.h"

#define UNKNOWN_MS 60000 /* how long an obituary of an unknown life is kept */

/* Does the machine know that this life is over? */
static bool is_settled(const struct lease *l, const struct obit *obit)
{
	const struct row *row = lease_row(l, &obit->id);

	if (row == NULL)
		return false;
	if (row->life.epoch != obit->epoch)
		return row->life.epoch > obit->epoch;
	return !row->is_up || row->life.boot != obit->boot;
}

static bool is_unknown(const struct lease *l, const struct obit *obit)
{
	const struct row *row = lease_row(l, &obit->id);

	return row == NULL || row->life.epoch < obit->epoch;
}

static void send_on(struct lease *l, const struct obit *o)
{
	const struct lease_packet p = {.kind = o->kind,
				       .may_return = o->may_return,
				       .id = o->id,
				       .boot = o->boot,
				       .epoch = o->epoch,
				       .round = o->round};

	lease_send(l, l->is_parent_silent ? &l->raft.leader : way_parent(l),
		   &p);
}

/* Send each obituary to the leader again and again, until the down is applied
 * here: a leader may have failed to act on it. */
void obits_run(struct lease *l)
{
	bool may_send =
		lease_knows_leader(l) && !lease_is_self(l, &l->raft.leader);
	size_t n = 0;

	for (size_t i = 0; i < l->n_obits; i++) {
		struct obit *o = &l->obits[i];

		if (is_settled(l, o) ||
		    (is_unknown(l, o) && l->now_ms - o->came_ms >= UNKNOWN_MS))
			continue;
		if (may_send && l->now_ms >= o->next_ms) {
			send_on(l, o);
			o->next_ms = l->now_ms + lease_prompt_ms(l) / 4;
		}
		l->obits[n++] = *o;
	}
	l->n_obits = n;
}

void obits_hurry(struct lease *l)
{
	for (size_t i = 0; i < l->n_obits; i++)
		l->obits[i].next_ms = l->now_ms;
}

uint64_t obits_next_ms(const struct lease *l)
{
	uint64_t next = UINT64_MAX;

	if (!lease_knows_leader(l) || lease_is_self(l, &l->raft.leader))
		return next;
	for (size_t i = 0; i < l->n_obits; i++)
		if (l->obits[i].next_ms < next)
			next = l->obits[i].next_ms;
	return next;
}

static struct obit *obit_find(struct lease *l, const struct obit *like)
{
	for (size_t i = 0; i < l->n_obits; i++)
		if (lease_same(&l->obits[i].id, &like->id) &&
		    l->obits[i].boot == like->boot &&
		    l->obits[i].epoch == like->epoch)
			return &l->obits[i];
	return NULL;
}

/* Does this obituary report the end of the leader? Then its voters need not
 * wait until they miss it (19). */
static bool is_of_leader(const struct lease *l, const struct obit *o)
{
	const struct row *row = lease_row(l, &o->id);

	return lease_knows_leader(l) && lease_same(&o->id, &l->raft.leader) &&
	       row != NULL && row->is_up && row->life.boot == o->boot &&
	       row->life.epoch == o->epoch;
}

int obits_take(struct lease *l, const struct lease_packet *p, bool by_herald)
{
	struct obit obit = {.id = p->id,
			    .kind = p->kind,
			    .may_return = p->may_return,
			    .boot = p->boot,
			    .epoch = p->epoch,
			    .round = p->round,
			    .came_ms = l->now_ms,
			    .next_ms =
				    l->now_ms +
				    (by_herald ? lease_prompt_ms(l) / 64 : 0)};
	struct obit *kept = obit_find(l, &obit);

	/* The obituary is about this very process: an old herald is wrong
	 * (10). */
	if (lease_is_self(l, &p->id) && p->boot == l->config.boot)
		return 0;
	if (is_settled(l, &obit))
		return 0;
	if (kept == NULL) {
		if (l->n_obits >= LEASE_OBITS_MAX)
			return -ENOSPC;
		l->obits = xgrown(l->obits, l->n_obits, &l->cap_obits,
				  sizeof(*l->obits));
		l->obits[l->n_obits++] = obit;
		l->out->leader_died |= is_of_leader(l, &obit);
	} else if (kept->round < obit.round) {
		kept->round = obit.round;
		kept->next_ms = obit.next_ms;
	}
	leader_on_obit(l, &obit);
	return 0;
}
