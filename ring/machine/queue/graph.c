/* SPDX-License-Identifier: MIT */
/* Searches in the graph of dependencies. Finished keys are part of the graph,
 * because they wait for their dependencies again when they are retried. */
#include "ring/machine/queue/depend_impl.h"

#include <errno.h>

#include "gossip/base/util.h"

/* ---- Sets of keys ---- */

struct mark {
	uint64_t id;	/* of a key or a queue */
	uint64_t bound; /* for a queue: the id of a key */
	UT_hash_handle hh;
};

struct key_set {
	struct mark *keys, *queues;
};

static struct mark *find_mark(const struct mark *all, uint64_t id)
{
	struct mark *mark = NULL;

	HASH_FIND(hh, all, &id, sizeof(id), mark);
	return mark;
}

static struct mark *add_mark(struct mark **all, uint64_t id)
{
	struct mark *mark = find_mark(*all, id);

	if (mark != NULL)
		return mark;
	mark = xcalloc(1, sizeof(*mark));
	mark->id = id;
	HASH_ADD(hh, *all, id, sizeof(mark->id), mark);
	return mark;
}

static void clear_marks(struct mark **all)
{
	struct mark *mark = *all;

	HASH_CLEAR(hh, *all);
	for (struct mark *next = NULL; mark != NULL; mark = next) {
		next = mark->hh.next;
		free(mark);
	}
}

static void clear_set(struct key_set *set)
{
	clear_marks(&set->keys);
	clear_marks(&set->queues);
}

/* Add the keys of q that have dependencies, with ids from low to high. */
static void collect(const struct machine *k, const struct queue *q,
		    uint64_t low, uint64_t high, struct ids *out)
{
	if (q == NULL || !q->has_dependencies)
		return;
	const struct ids *lists[] = {&q->all, &q->stages[STAGE_DONE]};

	for (size_t i = 0; i < sizeof(lists) / sizeof(lists[0]); i++)
		for (uint32_t j = 0; j < lists[i]->n; j++) {
			uint64_t id = lists[i]->at[j];

			if (id >= low && id <= high &&
			    key_after(machine_find_id(k, id)) != NULL)
				ids_push(out, id);
		}
}

void graph_add(struct machine *k, const struct ring_key *key)
{
	const struct after *a = key_after(key);

	for (uint32_t i = 0; a != NULL && i < a->n; i++) {
		uint64_t id = a->edges[i].target.id;

		queue_of(k, key)->has_dependencies = true;
		if (id > key->id && id > k->newest_awaited)
			k->newest_awaited = id;
	}
}

/* ---- Cycles ----
 *
 * k->ancestors has everything that the searches of this log entry have reached.
 * For a queue, that is all keys up to its bound. A search continues from this set,
 * so a pipeline that is submitted in order is traversed only once. */

static bool is_ancestor(const struct machine *k, const struct ring_key *key)
{
	const struct mark *queue = find_mark(k->ancestors->queues, key->queue);

	return (queue != NULL && key->id <= queue->bound) ||
	       find_mark(k->ancestors->keys, key->id) != NULL;
}

static void visit(const struct machine *k, struct target t, struct ids *pending)
{
	if (is_barrier(t)) {
		struct mark *queue = add_mark(&k->ancestors->queues, t.queue);

		if (t.id <= queue->bound)
			return;
		collect(k, queue_at(k, t.queue), queue->bound + 1, t.id,
			pending);
		queue->bound = t.id;
	} else if (find_mark(k->ancestors->keys, t.id) == NULL) {
		add_mark(&k->ancestors->keys, t.id);
		ids_push(pending, t.id);
	}
}

/* Return whether t includes key, or waits for it directly or indirectly. */
static bool leads_to(struct machine *k, struct target t,
		     const struct ring_key *key)
{
	struct ids pending = {0};

	if (k->ancestors == NULL)
		k->ancestors = xcalloc(1, sizeof(*k->ancestors));
	if (is_ancestor(k, key))
		clear_set(k->ancestors);
	if (t.id < key->id && k->newest_awaited < key->id)
		return false;
	visit(k, t, &pending);
	while (pending.n > 0) {
		const struct ring_key *next =
			machine_find_id(k, pending.at[--pending.n]);
		const struct after *a = next != NULL ? key_after(next) : NULL;

		for (uint32_t i = 0; a != NULL && i < a->n; i++)
			visit(k, a->edges[i].target, &pending);
	}
	ids_finish(&pending);
	return is_ancestor(k, key);
}

bool graph_has_cycle(struct machine *k, const struct ring_key *key,
		     const struct after *a)
{
	for (uint32_t i = 0; i < a->n; i++)
		if (leads_to(k, a->edges[i].target, key))
			return true;
	return false;
}

void graph_forget(struct machine *k)
{
	if (k->ancestors != NULL)
		clear_set(k->ancestors);
	free(k->ancestors);
	k->ancestors = NULL;
}

/* ---- Dependents ----
 *
 * In these sets, the bound of a queue is its oldest key in the set. */

static void add_key(struct key_set *set, const struct ring_key *key)
{
	struct mark *queue = add_mark(&set->queues, key->queue);

	add_mark(&set->keys, key->id);
	if (queue->bound == 0 || key->id < queue->bound)
		queue->bound = key->id;
}

static bool depends_on_set(const struct after *a, const struct key_set *set)
{
	for (uint32_t i = 0; i < a->n; i++) {
		struct target t = a->edges[i].target;
		const struct mark *mark =
			is_barrier(t) ? find_mark(set->queues, t.queue)
				      : find_mark(set->keys, t.id);

		if (mark != NULL && mark->bound <= t.id)
			return true;
	}
	return false;
}

/* Add all keys that depend on the set, to the set and to found. Dependencies are
 * usually older than their keys, so the first pass finds nearly all. */
static void add_dependents(const struct machine *k, struct key_set *set,
			   struct ids *found)
{
	struct ids all = {0};

	for (const struct queue *q = &k->top; q != NULL; q = queue_next(k, q))
		collect(k, q, 0, UINT64_MAX, &all);
	ids_sort(&all);
	for (uint32_t before = UINT32_MAX; before != found->n;) {
		before = found->n;
		for (uint32_t i = 0; i < all.n; i++) {
			const struct ring_key *key =
				machine_find_id(k, all.at[i]);

			if (find_mark(set->keys, key->id) != NULL ||
			    !depends_on_set(key_after(key), set))
				continue;
			add_key(set, key);
			ids_push(found, key->id);
		}
	}
	ids_finish(&all);
}

uint64_t *machine_dependents(const struct machine *k, const uint64_t *ids,
			     size_t *n)
{
	struct key_set set = {0};
	struct ids found = {0};

	for (size_t i = 0; i < *n; i++) {
		const struct ring_key *key = machine_find_id(k, ids[i]);

		if (key != NULL)
			add_key(&set, key);
	}
	add_dependents(k, &set, &found);
	clear_set(&set);
	*n = found.n;
	return found.at;
}

/* ---- A key that waits for its own queue ---- */

static bool has_barrier(const struct after *a, uint32_t queue)
{
	for (uint32_t i = 0; a != NULL && i < a->n; i++)
		if (is_barrier(a->edges[i].target) &&
		    a->edges[i].target.queue == queue)
			return true;
	return false;
}

/* List the newer unfinished keys in the queue of key that do not depend on it. */
static struct ids list_new_inputs(const struct machine *k,
				  const struct ring_key *key)
{
	const struct ids *all = &queue_of(k, key)->all;
	struct ids inputs = {0}, dependents = {0};
	struct key_set set = {0};

	for (uint32_t i = 0; i < all->n; i++) {
		uint64_t id = all->at[i];

		if (id <= key->id ||
		    has_barrier(key_after(machine_find_id(k, id)), key->queue))
			continue;
		if (set.keys == NULL) {
			add_key(&set, key);
			add_dependents(k, &set, &dependents);
		}
		if (find_mark(set.keys, id) == NULL)
			ids_push(&inputs, id);
	}
	clear_set(&set);
	ids_finish(&dependents);
	ids_sort(&inputs);
	return inputs;
}

int depend_add_new_inputs(struct machine *k, const struct ring_key *key,
			  struct after **after)
{
	struct after *given = *after;

	if (k->level < RING_LEVEL_1_3 || !has_barrier(given, key->queue))
		return 0;
	struct ids inputs = list_new_inputs(k, key);
	size_t n = (size_t)given->n + inputs.n;

	*after = n <= RING_AFTER_MAX ? after_create(n) : NULL;
	for (size_t i = 0; *after != NULL && i < n; i++)
		(*after)->edges[i].target =
			i < given->n ? given->edges[i].target
				     : (struct target){
					       .id = inputs.at[i - given->n]};
	free(given);
	ids_finish(&inputs);
	return *after != NULL ? 0 : -E2BIG;
}
