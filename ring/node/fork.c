/* SPDX-License-Identifier: MIT */
/* Finds a fork of the log that has a leader of its own (rule 21).
 *
 * A disk that is reverted to a time when its node was the only voter needs no other
 * node to lead. The nodes of one fork are then alive in gossip, but not up in the log
 * of the other. So each leader probes such members (log/moved.c).
 *
 * A log that has never had another member cannot have given other nodes entries that
 * it lacks. It must be the reverted one, and its leader yields. In any other fork, only
 * a user can choose a side, and ring_replicas() reports the other leader. */
#include "ring/ring_impl.h"

#define PROBE_MS   1000
#define PROBES_MAX 64 /* in one round */

static bool is_outsider(const struct ring *r, const struct member *m)
{
	if (m->state != MEMBER_ALIVE || ring_is_self(r, &m->id))
		return false;
	const struct ring_node *n =
		machine_node(r->keys, machine_find_node(r->keys, &m->id));

	return n == NULL || !n->up;
}

static void probe_outsiders(struct ring *r)
{
	const struct members *all = &r->members;
	unsigned n_probes = 0;

	r->fork.probe_at_ms = r->now_ms + PROBE_MS;
	for (size_t i = 0; i < all->n && n_probes < PROBES_MAX; i++) {
		const struct member *m = all->items[r->fork.next++ % all->n];

		if (is_outsider(r, m)) {
			group_probe(r->group, &m->id);
			n_probes++;
		}
	}
}

/* This needs no timer of its own: the group's ticks are frequent enough. */
void fork_run(struct ring *r)
{
	const struct group_status *s = &r->log.status;

	if (!s->is_leader)
		return;
	if (s->has_met_fork && r->log.n_servers == 1 &&
	    machine_most_up(r->keys) <= 1)
		group_abdicate(r->group);
	else if (r->now_ms >= r->fork.probe_at_ms)
		probe_outsiders(r);
}
