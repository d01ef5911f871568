/* SPDX-License-Identifier: MIT */
/* The lists that keys stand in. A key knows its place in each list, so that it
 * can leave the list by a swap with the last key. */
#include "ring/machine/machine_impl.h"

#include <assert.h>
#include <stdlib.h>

/* Is list, in which key stands, a queue? */
static bool is_queue(const struct machine *k, const struct ids *list,
		     const struct ring_key *key)
{
	return list == &k->done || (key->holder != RING_NONE &&
				    list == &node_at(k, key->holder)->offered);
}

static void list_add(struct machine *k, struct ids *list, enum list_kind kind,
		     struct ring_key *key)
{
	slot_of(key)->pos[kind] = list->n;
	ids_push(list, key->id);
	if (is_queue(k, list, key))
		queue_settle(k, list, key);
}

static void list_remove(struct machine *k, struct ids *list,
			enum list_kind kind, struct ring_key *key)
{
	uint32_t pos = slot_of(key)->pos[kind];

	assert(pos < list->n && list->at[pos] == key->id);
	if (pos != --list->n) {
		struct ring_key *last = machine_find_id(k, list->at[list->n]);

		list->at[pos] = last->id;
		slot_of(last)->pos[kind] = pos;
		if (is_queue(k, list, last))
			queue_settle(k, list, last);
	}
	ids_shrink(list);
}

static struct ids *group_list(struct machine *k, enum ring_state state,
			      uint32_t holder)
{
	if (state == RING_PARKED)
		return &k->parked;
	if (state == RING_DONE)
		return &k->done;
	if (holder == RING_NONE)
		return &k->orphans;
	if (state == RING_OFFERED)
		return &node_at(k, holder)->offered;
	return &node_at(k, holder)->held;
}

/* Get the list of this kind for key when it is as was describes it, or NULL. */
static struct ids *list_of(struct machine *k, enum list_kind kind,
			   const struct ring_key *key,
			   const struct machine_was *was)
{
	switch (kind) {
	case LIST_ALL:
		return was->state != RING_DONE ? &k->all : NULL;
	case LIST_GROUP:
		return group_list(k, was->state, was->holder);
	case LIST_ASIDE:
		if (was->state == RING_RELEASING)
			return &node_at(k, was->holder)->releasing;
		return was->submitting ? &node_at(k, key->claimer)->submitting
				       : NULL;
	default:
		assert(!"kind");
		return NULL;
	}
}

static struct machine_was as_is(const struct ring_key *key)
{
	return (struct machine_was){.state = key->state,
				    .submitting = key->submitting,
				    .holder = key->holder};
}

static void count_keys(struct machine *k, uint32_t node)
{
	struct node *n;

	if (node == RING_NONE)
		return;
	n = node_at(k, node);
	n->pub.n_keys = n->held.n + n->offered.n;
}

void index_finish(struct machine *k)
{
	ids_finish(&k->all);
	ids_finish(&k->parked);
	ids_finish(&k->done);
	ids_finish(&k->orphans);
}

void index_name(struct machine *k, struct ring_key *key)
{
	table_insert(&k->by_id, key);
	table_insert(&k->by_name, key);
}

void index_list(struct machine *k, struct ring_key *key)
{
	struct machine_was now = as_is(key);

	for (enum list_kind kind = 0; kind < N_LISTS; kind++) {
		struct ids *list = list_of(k, kind, key, &now);

		if (list != NULL)
			list_add(k, list, kind, key);
	}
	k->n_offered += key->state == RING_OFFERED;
	count_keys(k, key->holder);
}

void index_remove(struct machine *k, struct ring_key *key)
{
	struct machine_was now = as_is(key);

	for (enum list_kind kind = 0; kind < N_LISTS; kind++) {
		struct ids *list = list_of(k, kind, key, &now);

		if (list != NULL)
			list_remove(k, list, kind, key);
	}
	k->n_offered -= key->state == RING_OFFERED;
	count_keys(k, key->holder);
	table_remove(&k->by_name, key);
	table_remove(&k->by_id, key);
}

void index_move(struct machine *k, struct ring_key *key,
		const struct machine_was *was)
{
	struct machine_was now = as_is(key);

	for (enum list_kind kind = 0; kind < N_LISTS; kind++) {
		struct ids *from = list_of(k, kind, key, was);
		struct ids *to = list_of(k, kind, key, &now);

		if (from == to && from != NULL && is_queue(k, from, key))
			queue_settle(k, from, key);
		if (from == to)
			continue;
		if (from != NULL)
			list_remove(k, from, kind, key);
		if (to != NULL)
			list_add(k, to, kind, key);
	}
	k->n_offered += key->state == RING_OFFERED;
	k->n_offered -= was->state == RING_OFFERED;
	count_keys(k, was->holder);
	count_keys(k, key->holder);
}
