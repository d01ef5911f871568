/* SPDX-License-Identifier: MIT */
/* The lists that keys stand in. A key knows its place in each list, so that it
 * can leave the list by a swap with the last key. */
#include "ring/machine/machine_impl.h"

#include <assert.h>
#include <stdlib.h>

static const enum order group_orders[N_GROUPS] = {
	[GROUP_READY] = ORDER_TURN,    [GROUP_TIMED] = ORDER_AT,
	[GROUP_BACKOFF] = ORDER_SINCE, [GROUP_UNBLOCKED] = ORDER_ID,
	[GROUP_DONE] = ORDER_SINCE,    [GROUP_OFFERED] = ORDER_SINCE,
};

static void list_add(struct machine *k, struct list list, struct ring_key *key)
{
	if (list.ids == NULL)
		return;
	slot_of(key)->pos[list.kind] = list.ids->n;
	ids_push(list.ids, key->id);
	order_settle(k, list, key);
}

static void list_remove(struct machine *k, struct list list,
			struct ring_key *key)
{
	struct ids *ids = list.ids;
	uint32_t pos = slot_of(key)->pos[list.kind];

	if (ids == NULL)
		return;
	assert(pos < ids->n && ids->at[pos] == key->id);
	if (pos != --ids->n) {
		struct ring_key *last = machine_find_id(k, ids->at[ids->n]);

		ids->at[pos] = last->id;
		slot_of(last)->pos[list.kind] = pos;
		order_settle(k, list, last);
	}
	ids_shrink(ids);
}

static enum group offer_group(const struct ring_key *key)
{
	if (key->queue == RING_TOP)
		return key->holder == RING_NONE ? GROUP_OPEN : GROUP_OFFERED;
	if (key->submitting)
		return GROUP_OPEN;
	return ring_key_is_once(key) ? GROUP_ONCE : GROUP_READY;
}

static enum group group_of(const struct ring_key *key)
{
	const struct after *after = key_after(key);

	switch (key->state) {
	case RING_OFFERED:
		return offer_group(key);
	case RING_DELAYED:
		return key->backoff_ms > 0 ? GROUP_BACKOFF : GROUP_TIMED;
	case RING_BLOCKED:
		return after == NULL || after->is_decided ? GROUP_UNBLOCKED
							  : GROUP_BLOCKED;
	case RING_PARKED:
		return GROUP_PARKED;
	case RING_DONE:
		return GROUP_DONE;
	default:
		return key->queue == RING_TOP ? GROUP_HELD : GROUP_JOBS;
	}
}

static struct ids *group_ids(struct machine *k, struct queue *q,
			     const struct machine_was *was)
{
	switch (was->group) {
	case GROUP_HELD:
		return &node_at(k, was->holder)->held;
	case GROUP_OFFERED:
		return &node_at(k, was->holder)->offered;
	case GROUP_JOBS:
		return &node_at(k, was->holder)->jobs;
	default:
		return &q->groups[was->group];
	}
}

/* Get the list of this kind for key when it is as was describes it. */
static struct list list_of(struct machine *k, enum list_kind kind,
			   const struct ring_key *key,
			   const struct machine_was *was)
{
	struct queue *q = queue_of(k, key);
	struct list list = {.kind = kind};

	if (kind == LIST_ALL) {
		list.ids = was->state != RING_DONE ? &q->all : NULL;
		list.order = key->queue != RING_TOP ? ORDER_ID : ORDER_NONE;
	} else if (kind == LIST_GROUP) {
		list.ids = group_ids(k, q, was);
		list.order = group_orders[was->group];
	} else if (was->submitting) {
		list.ids = &node_at(k, key->claimer)->submitting;
	} else if (was->group == GROUP_READY) {
		list.ids = &q->by_age;
		list.order = ORDER_PLACE;
	} else if (was->group == GROUP_HELD && was->state == RING_RELEASING) {
		list.ids = &node_at(k, was->holder)->releasing;
	}
	return list;
}

/* Describe key by the lists in which it stands now. */
static struct machine_was as_listed(const struct ring_key *key)
{
	return (struct machine_was){.state = key->state,
				    .submitting = key->submitting,
				    .group = slot_of(key)->group,
				    .holder = key->holder};
}

/* Bring the counts up to date: a key has come to be as was describes it (n = 1),
 * or is so no longer (n = -1). */
static void count(struct machine *k, struct queue *q,
		  const struct machine_was *was, int n)
{
	const struct ids *g = q->groups;
	struct node *node = node_at(k, was->holder);

	if (q == &k->top && was->state == RING_OFFERED)
		k->n_offered += (size_t)n;
	if (was->group == GROUP_JOBS)
		q->pub.n_running += (uint32_t)n;
	if (was->holder != RING_NONE)
		node->pub.n_keys =
			node->held.n + node->offered.n + node->jobs.n;
	q->pub.n_keys = q->all.n;
	q->pub.n_waiting = g[GROUP_READY].n + g[GROUP_ONCE].n;
	q->pub.n_delayed = g[GROUP_TIMED].n + g[GROUP_BACKOFF].n;
	q->pub.n_blocked = g[GROUP_BLOCKED].n + g[GROUP_UNBLOCKED].n;
	q->pub.n_parked = g[GROUP_PARKED].n;
	q->pub.n_done = g[GROUP_DONE].n;
	queue_touch(k, q);
}

void index_name(struct machine *k, struct ring_key *key)
{
	table_insert(&k->by_id, key);
	table_insert(&k->by_name, key);
}

void index_list(struct machine *k, struct ring_key *key)
{
	slot_of(key)->group = (uint8_t)group_of(key);
	struct machine_was now = as_listed(key);

	for (enum list_kind kind = 0; kind < N_LISTS; kind++)
		list_add(k, list_of(k, kind, key, &now), key);
	count(k, queue_of(k, key), &now, 1);
}

void index_remove(struct machine *k, struct ring_key *key)
{
	struct machine_was now = as_listed(key);

	for (enum list_kind kind = 0; kind < N_LISTS; kind++)
		list_remove(k, list_of(k, kind, key, &now), key);
	count(k, queue_of(k, key), &now, -1);
	table_remove(&k->by_name, key);
	table_remove(&k->by_id, key);
}

void index_move(struct machine *k, struct ring_key *key,
		const struct machine_was *was)
{
	slot_of(key)->group = (uint8_t)group_of(key);
	struct machine_was now = as_listed(key);

	for (enum list_kind kind = 0; kind < N_LISTS; kind++) {
		struct list from = list_of(k, kind, key, was);
		struct list to = list_of(k, kind, key, &now);

		if (from.ids != to.ids) {
			list_remove(k, from, key);
			list_add(k, to, key);
		} else if (to.ids != NULL && kind != LIST_ALL) {
			order_settle(k, to, key);
		}
	}
	count(k, queue_of(k, key), was, -1);
	count(k, queue_of(k, key), &now, 1);
}

void index_regroup(struct machine *k, struct ring_key *key)
{
	struct machine_was was = as_listed(key);

	index_move(k, key, &was);
}
