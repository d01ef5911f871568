/* SPDX-License-Identifier: MIT */
/* When a daemon ends, some of its keys turn out to have locks, as in the journal of
 * fs/daemon/node_retake.c. The next daemon retakes them. The invariants:
 *
 * - the life that had the locks is not declared down before their deadline;
 * - a key is not kept if another node has worked on it meanwhile;
 * - a key that is kept is held by the node, with the token that it was told. */
#include "tests/sim/node_locks.h"

#include <stdlib.h>
#include <string.h>

#include "gossip/base/util.h"

struct locks {
	struct ring_retake what; /* `lock` is the id of each key */
	size_t cap_keys;
	uint64_t epoch, deadline_ms; /* by the node's clock */
	struct numbers stolen;	     /* indexes of keys */
	bool has_begun, is_over;     /* the retake of the present process */
};

static struct locks all[NODES_MAX + 1];
static unsigned long n_locked, n_kept;

static void drop_keys(struct locks *l)
{
	for (size_t i = 0; i < l->what.n_keys; i++)
		free(l->what.keys[i].name);
	l->what.n_keys = l->stolen.n = 0;
}

static void add_lock(struct locks *l, const struct ring_key *key)
{
	struct ring_retake *what = &l->what;

	what->keys = xgrown(what->keys, what->n_keys, &l->cap_keys,
			    sizeof(*what->keys));
	what->keys[what->n_keys++] =
		(struct ring_locked_key){.name = xstrdup(key->name),
					 .first_token = key->token,
					 .lock = key->id};
	n_locked++;
}

static void lock_some(struct node *n, struct locks *l)
{
	size_t count = 0;
	uint64_t *ids = ring_list(n->ring, RING_VIEW_OWNED, &count);

	for (size_t i = 0; i < count; i++) {
		const struct ring_key *key = ring_find_id(n->ring, ids[i]);

		if (ring_shows(n->ring, key, RING_VIEW_OWNED) && one_in(2))
			add_lock(l, key);
	}
	free(ids);
}

void locks_on_end(struct node *n, enum end how)
{
	struct locks *l = &all[n->number];

	if (how == END_POWER)
		l->deadline_ms = 0;
	/* A daemon that has not served leaves the journal as it was. */
	if (!l->is_over || how == END_POWER || n->passed.len > 0)
		return;
	lock_some(n, l);
	l->what.was_marked = l->what.n_keys > 0;
	if (!l->what.was_marked)
		return;
	l->epoch = n->ring->life.epoch;
	l->deadline_ms = node_ms(n) + ring_return_ms(n->ring, node_ms(n));
	if (n->obituary.len > 0 && world.planted != PLANTED_UNMARKED)
		ring_mark_returning(n->obituary.bytes, true);
}

void locks_on_closed(const struct node *n)
{
	struct locks *l = &all[n->number];

	l->has_begun = l->is_over = false;
	for (size_t i = 0; i < l->what.n_keys; i++)
		l->what.keys[i].id = l->what.keys[i].token = 0;
}

static void check_kept(const struct node *n, const struct locks *l)
{
	for (size_t i = 0; i < l->stolen.n; i++)
		if (l->what.keys[l->stolen.at[i]].token != 0)
			broken("%s keeps %s, on which another node has worked",
			       n->name, l->what.keys[l->stolen.at[i]].name);
	for (size_t i = 0; i < l->what.n_keys; i++) {
		const struct ring_locked_key *locked = &l->what.keys[i];
		const struct ring_key *key = ring_find_id(n->ring, locked->id);

		if (key == NULL || key->token != locked->token)
			continue;
		if (key->id != locked->lock ||
		    key->holder != ring_self(n->ring) ||
		    !ring_key_is_running(key))
			broken("%s keeps %s, and does not hold it", n->name,
			       locked->name);
		n_kept++;
	}
}

void locks_run(struct node *n)
{
	struct locks *l = &all[n->number];

	if (!world.has_locks || l->is_over || ring_self(n->ring) == RING_NONE)
		return;
	if (!l->has_begun) {
		if (node_ms(n) >= l->deadline_ms)
			drop_keys(l);
		l->has_begun = true;
		ring_retake(n->ring, node_ms(n), &l->what);
	}
	if (!ring_retake_is_over(n->ring))
		return;
	check_kept(n, l);
	drop_keys(l);
	l->what.was_marked = false;
	l->deadline_ms = 0;
	l->is_over = true;
}

bool locks_block_callers(const struct node *n)
{
	return world.has_locks && !all[n->number].is_over;
}

void locks_on_key(const struct machine *k, const struct ring_key *key)
{
	if (!world.has_locks || !ring_key_is_running(key))
		return;
	uint32_t holder = number_of(&machine_node(k, key->holder)->id);

	for (uint32_t node = 1; node <= world.plan.n_nodes; node++) {
		struct locks *l = &all[node];

		for (uint32_t i = 0; node != holder && i < l->what.n_keys; i++)
			if (l->what.keys[i].lock == key->id &&
			    l->what.keys[i].token == 0)
				note_number(&l->stolen, i);
	}
}

void locks_check(const struct node *n)
{
	const struct machine *k = n->ring->keys;

	for (uint32_t i = 1; world.has_locks && i <= world.plan.n_nodes; i++) {
		const struct gossip_id id = id_of(i);
		const struct ring_node *node =
			machine_node(k, machine_find_node(k, &id));

		if (node_ms(&world.nodes[i]) < all[i].deadline_ms &&
		    node != NULL && node->epoch == all[i].epoch && !node->up)
			broken("%s is down before the deadline of its locks",
			       world.nodes[i].name);
	}
}

void locks_print(void)
{
	printf("# %lu of %lu locked keys were kept\n", n_kept, n_locked);
}

void locks_finish(void)
{
	for (uint32_t i = 1; i <= world.plan.n_nodes; i++) {
		drop_keys(&all[i]);
		free(all[i].what.keys);
		free(all[i].stolen.at);
		all[i] = (struct locks){0};
	}
	n_locked = n_kept = 0;
}
