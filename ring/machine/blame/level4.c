/* SPDX-License-Identifier: MIT */
/* When feature level 4 bars a node. Old logs and mixed clusters depend on every
 * detail, so do not change this rule.
 *
 * A node is barred after three strikes if there is a witness: any key that has
 * succeeded on another node since the first strike, or has run there much longer
 * than the failures did.
 *
 * At the top level, the workers of other nodes may be for other kinds of keys. So
 * the bar ends if, for PROBES_ALONE probes, they take only newer keys, and none
 * that has failed on the barred node. */
#include "ring/machine/blame/blame_impl.h"

#include "gossip/base/util.h"

#define PROBES_ALONE 9 /* about a minute */

static bool runs_one_for(const struct machine *k, const struct queue *q,
			 uint32_t node, uint64_t ms)
{
	const struct node *n = node_at(k, node);
	const struct ids *keys = q == &k->top ? &n->held : &n->jobs;

	if (q == &k->top && keys->n > SEARCH_MAX)
		return false;
	for (uint32_t i = 0; i < keys->n; i++) {
		const struct ring_key *key = machine_find_id(k, keys->at[i]);

		if ((q == &k->top ? ring_key_is_taken(key)
				  : key->queue == q->pub.id) &&
		    k->now_ms - key->since_ms >= ms)
			return true;
	}
	return false;
}

/* A success on s itself would have cleared it, so each one counts. */
static bool has_witness(const struct machine *k, const struct queue *q,
			const struct suspect *s)
{
	if (q->pub.n_succeeded > s->record.n_succeeded)
		return true;
	for (const struct load *l = q->loads; l != NULL; l = l->hh.next)
		if (l->n_held + l->n_releasing > 0 &&
		    !blame_is_suspect(suspect_record(q, l->node)) &&
		    runs_one_for(k, q, l->node, blame_trial_ms(&s->record)))
			return true;
	return false;
}

static void strike(const struct machine *k, struct suspect *s,
		   const struct ring_key *key)
{
	uint64_t ran_ms = least(k->now_ms - key->since_ms, UINT32_MAX);

	if (s->record.n_strikes < BLAME_STRIKES)
		s->record.n_strikes++;
	if (ran_ms > s->record.longest_ms)
		s->record.longest_ms = (uint32_t)ran_ms;
	s->record.failed_ms = k->now_ms;
}

/* A worker that dies takes all its keys along, which says nothing about the
 * command. */
bool level4_blame(struct machine *k, const struct ring_key *key,
		  const struct ending *e)
{
	struct queue *q = queue_of(k, key);
	struct suspect *s = suspect_find(q, key->holder);
	bool strikes = suspect_is_barred(q, key->holder) ||
		       (key->attempts == 0 && !e->is_death);

	if (s == NULL && strikes)
		s = suspect_add(k, q, key->holder);
	if (s == NULL)
		return false;
	if (strikes)
		strike(k, s, key);
	if (s->trial == key->id)
		s->trial = s->trial_ms = 0;
	if (s->others == OTHERS_PASS && s->record.n_doublings >= PROBES_ALONE) {
		suspect_set_standing(q, s, STANDING_OPEN);
		return false;
	}
	if (!blame_is_barred(&s->record) &&
	    (s->record.n_strikes < BLAME_STRIKES || !has_witness(k, q, s)))
		return false;
	suspect_set_standing(q, s, STANDING_BARRED);
	s->record.failed_ms = k->now_ms;
	text_replace(&s->error, e->why.base, e->why.len);
	return true;
}

/* Get the suspect on which the last attempt of key has ended, or NULL. */
static struct suspect *last_tried(const struct queue *q,
				  const struct ring_key *key)
{
	const struct ring_extra *x = key->extra;

	return x != NULL && x->n_history > 0 &&
			       x->history[x->n_history - 1].number > 0
		       ? suspect_find(q, x->history[x->n_history - 1].node)
		       : NULL;
}

void level4_on_take(struct machine *k, const struct ring_key *key,
		    const struct machine_was *was)
{
	struct suspects *all = &k->top.suspects;
	struct suspect *from = last_tried(&k->top, key);

	if (from != NULL && from->node != key->holder)
		from->others = OTHERS_RELIEVE;
	for (size_t i = 0; all->n_barred > 0 && i < all->n; i++) {
		struct suspect *s = &all->at[i];

		if (s->others == OTHERS_UNKNOWN && s->node != key->holder &&
		    was->since_ms > s->since_ms)
			s->others = OTHERS_PASS;
	}
}
