/* SPDX-License-Identifier: MIT */
/* Logs the keys that this node has held, and has lost at the end of its life. Their
 * programs may still be running, so this is the only sign that work is done twice.
 *
 * The machine reports each key while it applies the down or the up that moves it. One
 * line is logged when the node is up again, and has taken back what it can (retake.c).
 * A restart replays old entries, whose losses were logged then. So the up of an earlier
 * process discards what was collected before it. */
#include "gossip/base/text.h"
#include "ring/ring_impl.h"

#define NAMES_MAX 3 /* in the line */

static const struct ring_node *self_in(const struct ring *r,
				       const struct machine *k)
{
	return machine_node(k, machine_find_node(k, &r->config.id));
}

static bool is_earlier_process(const struct ring *r, const struct ring_node *n)
{
	return n->up && n->boot != r->config.boot;
}

/* ---- Collecting ---- */

/* The keys of a private queue are only counted. */
static void add_name(struct losses *l, const struct machine *k,
		     const struct ring_key *key)
{
	const struct ring_queue *q = machine_queue_id(k, key->queue);
	bool is_top = key->queue == RING_TOP;

	if (l->n_names == NAMES_MAX || ring_queue_is_private(q))
		return;
	text_printf(&l->names, "%s%s%s%s", l->n_names++ > 0 ? ", " : ": ",
		    is_top ? "" : q->name, is_top ? "" : "/", key->name);
}

static void add_lost(struct losses *l, const struct machine *k,
		     const struct ring_key *key, enum ring_reason reason)
{
	l->n++;
	l->reason = reason;
	add_name(l, k, key);
}

/* A key keeps the reason of its last move when its next worker finishes or parks it. */
static bool has_ended_here(const struct ring_key *key)
{
	return key->state == RING_DONE ||
	       (key->state == RING_PARKED &&
		ring_key_verdict(key).cause != RING_CAUSE_NODE_DIED);
}

void losses_on_key(struct ring *r, const struct ring_key *key,
		   const struct machine_was *was)
{
	struct losses *l = &r->losses;
	const struct machine *k = r->keys;
	enum ring_reason reason = key->reason;

	if ((reason != RING_DEAD && reason != RING_LEFT &&
	     reason != RING_RESTART) ||
	    !was->existed || ring_key_is_running(key) || has_ended_here(key) ||
	    (was->state != RING_HELD && was->state != RING_RELEASING))
		return;
	const struct ring_node *self = self_in(r, k);

	if (self == NULL || was->holder != self->index ||
	    is_earlier_process(r, self) ||
	    machine_index(k) <= r->succession.index)
		return;
	if (reason != RING_RESTART) {
		add_lost(l, k, key, reason);
	} else if (!machine_is_restarting(k, key, machine_now_ms(k))) {
		l->restarted = xgrown(l->restarted, l->n_restarted,
				      &l->cap_restarted, sizeof(*l->restarted));
		l->restarted[l->n_restarted++] = key->id;
	}
}

void losses_on_node(struct ring *r, const struct gossip_id *id)
{
	const struct ring_node *self =
		ring_is_self(r, id) ? self_in(r, r->keys) : NULL;

	if (self != NULL && is_earlier_process(r, self))
		losses_destroy(r);
}

static void add_all_lost(struct losses *l, const struct machine *old,
			 const uint64_t *ids, size_t n)
{
	for (size_t i = 0; i < n; i++)
		add_lost(l, old, machine_find_id(old, ids[i]), RING_DEAD);
}

void losses_on_replaced(struct ring *r, const struct machine *old)
{
	const struct ring_node *was = self_in(r, old);
	const struct ring_node *self = self_in(r, r->keys);
	size_t n = 0;

	if (was == NULL || !was->up ||
	    (self != NULL && self->up && self->epoch == was->epoch))
		return;
	const uint64_t *ids =
		machine_list(old, RING_VIEW_OWNED, was->index, &n);

	add_all_lost(&r->losses, old, ids, n);
	ids = machine_jobs(old, was->index, &n);
	add_all_lost(&r->losses, old, ids, n);
}

/* ---- Logging ---- */

static void add_unretaken(struct ring *r)
{
	struct losses *l = &r->losses;

	for (size_t i = 0; i < l->n_restarted; i++) {
		const struct ring_key *key =
			machine_find_id(r->keys, l->restarted[i]);

		if (key != NULL &&
		    (!ring_key_is_running(key) || key->holder != r->life.self))
			add_lost(l, r->keys, key, RING_RESTART);
	}
}

static const char *describe(enum ring_reason reason)
{
	if (reason == RING_DEAD)
		return "it was declared dead";
	return reason == RING_LEFT ? "its daemon was stopped"
				   : "its daemon was restarted";
}

void losses_run(struct ring *r)
{
	struct losses *l = &r->losses;

	if (l->n + l->n_restarted == 0 || !r->life.is_up ||
	    (l->n_restarted > 0 && !ring_retake_is_over(r)))
		return;
	add_unretaken(r);
	if (l->n > 0)
		ring_say(r, 4,
			 "this node has lost %zu %s that it held, because %s; "
			 "work may be done twice%.*s%s",
			 l->n, l->n == 1 ? "key" : "keys", describe(l->reason),
			 (int)l->names.len, l->n_names > 0 ? l->names.base : "",
			 l->n_names > 0 && l->n > l->n_names ? ", ..." : "");
	losses_destroy(r);
}

void losses_destroy(struct ring *r)
{
	text_finish(&r->losses.names);
	free(r->losses.restarted);
	r->losses = (struct losses){0};
}
