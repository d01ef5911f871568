/* SPDX-License-Identifier: MIT */
/* The rule by which feature level 4 bars a node. Old logs and mixed clusters depend on
 * every detail, so do not change it.
 *
 * A node is barred after three strikes (ring/blame.h) if the queue works elsewhere: any
 * key has succeeded on another node since the first strike, or has run there much
 * longer than the failed attempts did.
 *
 * At the top level, the workers of other nodes may accept only other kinds of keys. So
 * the bar is lifted after PROBES_MAX probes if those workers have taken newer keys, but
 * none that has failed on the barred node. */
#include "ring/machine/blame/blame_impl.h"

#include "gossip/base/util.h"

#define PROBES_MAX 9 /* these probes take about a minute */

static bool has_key_running_for(const struct machine *k, const struct queue *q,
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

/* Return whether a key of q has succeeded, or has run for long enough, on another node.
 * A success on the node of s would have erased s, so every new success was elsewhere. */
static bool queue_works_elsewhere(const struct machine *k,
				  const struct queue *q,
				  const struct suspect *s)
{
	if (q->pub.n_succeeded > s->record.n_succeeded)
		return true;
	for (const struct load *l = q->loads; l != NULL; l = l->hh.next)
		if (l->n_held + l->n_releasing > 0 &&
		    !blame_is_suspect(suspect_record(q, l->node)) &&
		    has_key_running_for(k, q, l->node,
					blame_trial_ms(&s->record)))
			return true;
	return false;
}

static void count_node_failure(const struct machine *k, struct suspect *s,
			       const struct ring_key *key)
{
	uint64_t ran_ms = least(k->now_ms - key->since_ms, UINT32_MAX);

	if (s->record.n_strikes < BLAME_STRIKES)
		s->record.n_strikes++;
	if (ran_ms > s->record.longest_ms)
		s->record.longest_ms = (uint32_t)ran_ms;
	s->record.failed_ms = k->now_ms;
}

/* A worker's death does not count against its node, unless the node is already
 * barred. It ends all keys of that worker at once, and does not show that
 * commands fail on the node. */
bool level4_record_failure(struct machine *k, const struct ring_key *key,
			   const struct ending *e)
{
	struct queue *q = queue_of(k, key);
	struct suspect *s = suspect_find(q, key->holder);
	bool is_strike = suspect_is_barred(q, key->holder) ||
			 (key->attempts == 0 && !e->is_death);

	if (s == NULL && is_strike)
		s = suspect_add(k, q, key->holder);
	if (s == NULL)
		return false;
	if (is_strike)
		count_node_failure(k, s, key);
	if (s->trial_id == key->id)
		s->trial_id = s->trial_start_ms = 0;
	if (s->others == OTHERS_TOOK_NEWER &&
	    s->record.n_doublings >= PROBES_MAX) {
		suspect_set_standing(q, s, STANDING_OPEN);
		return false;
	}
	if (!blame_is_barred(&s->record) &&
	    (s->record.n_strikes < BLAME_STRIKES ||
	     !queue_works_elsewhere(k, q, s)))
		return false;
	suspect_set_standing(q, s, STANDING_BARRED);
	s->record.failed_ms = k->now_ms;
	text_replace(&s->error, e->why.base, e->why.len);
	return true;
}

/* Return the record of the node that ran the last attempt of key, or NULL. */
static struct suspect *suspect_of_last_attempt(const struct queue *q,
					       const struct ring_key *key)
{
	const struct ring_extra *x = key->extra;

	return x != NULL && x->n_history > 0 &&
			       x->history[x->n_history - 1].number > 0
		       ? suspect_find(q, x->history[x->n_history - 1].node)
		       : NULL;
}

/* A node has taken a top-level key. Record for the other suspect nodes whether
 * that key last ran on them, or was offered after their first failure. */
void level4_on_take(struct machine *k, const struct ring_key *key,
		    const struct machine_was *was)
{
	struct suspects *all = &k->top.suspects;
	struct suspect *from = suspect_of_last_attempt(&k->top, key);

	if (from != NULL && from->node != key->holder)
		from->others = OTHERS_TOOK_FAILED;
	for (size_t i = 0; all->n_barred > 0 && i < all->n; i++) {
		struct suspect *s = &all->at[i];

		if (s->others == OTHERS_UNKNOWN && s->node != key->holder &&
		    was->since_ms > s->since_ms)
			s->others = OTHERS_TOOK_NEWER;
	}
}
