/* SPDX-License-Identifier: MIT */
/* Searches in the graph of dependencies. Finished keys are part of the graph,
 * because they wait for their dependencies again when they are retried. */
#include "ring/machine/queue/depend_impl.h"

#include <errno.h>

#include "gossip/base/util.h"

/* ---- Sets of keys ---- */

/* Consecutive ids share a bitmap, to keep large sets small. */
#define IDS_PER_BUCKET 64

struct bucket {
	uint64_t id; /* a queue id, or a key id divided by IDS_PER_BUCKET */
	union {
		/* For a queue: its highest or lowest key id in the set. */
		uint64_t bound;
		uint64_t bits; /* for keys: which of them are in the set */
	};
	UT_hash_handle hh;
};

struct key_set {
	struct bucket *keys, *queues;
};

static struct bucket *find_bucket(const struct bucket *all, uint64_t id)
{
	struct bucket *bucket = NULL;

	HASH_FIND(hh, all, &id, sizeof(id), bucket);
	return bucket;
}

static struct bucket *find_or_add_bucket(struct bucket **all, uint64_t id)
{
	struct bucket *bucket = find_bucket(*all, id);

	if (bucket != NULL)
		return bucket;
	bucket = xcalloc(1, sizeof(*bucket));
	bucket->id = id;
	HASH_ADD(hh, *all, id, sizeof(bucket->id), bucket);
	return bucket;
}

static bool has_id(const struct key_set *set, uint64_t id)
{
	const struct bucket *bucket =
		find_bucket(set->keys, id / IDS_PER_BUCKET);

	return bucket != NULL && (bucket->bits >> id % IDS_PER_BUCKET & 1) != 0;
}

static void add_id(struct key_set *set, uint64_t id)
{
	find_or_add_bucket(&set->keys, id / IDS_PER_BUCKET)->bits |=
		UINT64_C(1) << id % IDS_PER_BUCKET;
}

static void clear_set(struct key_set *set)
{
	HASH_FREE_ALL(set->keys);
	HASH_FREE_ALL(set->queues);
}

/* Append to out the keys of q that have dependencies, and whose ids are between
 * low and high, inclusive. */
static void collect_dependent_keys(const struct machine *k,
				   const struct queue *q, uint64_t low,
				   uint64_t high, struct ids *out)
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
 * k->ancestors caches the keys that cycle checks have reached during this log
 * entry. A queue in the set stands for all its keys with ids up to `bound`.
 * Each check continues from this set, so a pipeline that is submitted in order
 * is traversed only once. */

static bool is_ancestor(const struct machine *k, const struct ring_key *key)
{
	const struct bucket *queue =
		find_bucket(k->ancestors->queues, key->queue);

	return (queue != NULL && key->id <= queue->bound) ||
	       has_id(k->ancestors, key->id);
}

static void add_ancestor(const struct machine *k, struct target t,
			 struct ids *pending)
{
	if (is_barrier(t)) {
		struct bucket *queue =
			find_or_add_bucket(&k->ancestors->queues, t.queue);

		if (t.id <= queue->bound)
			return;
		collect_dependent_keys(k, queue_at(k, t.queue),
				       queue->bound + 1, t.id, pending);
		queue->bound = t.id;
	} else if (!has_id(k->ancestors, t.id)) {
		add_id(k->ancestors, t.id);
		ids_push(pending, t.id);
	}
}

/* Return whether t includes key, or waits for it directly or indirectly. */
static bool target_reaches_key(struct machine *k, struct target t,
			       const struct ring_key *key)
{
	struct ids pending = {0};

	if (k->ancestors == NULL)
		k->ancestors = xcalloc(1, sizeof(*k->ancestors));
	if (is_ancestor(k, key))
		clear_set(k->ancestors);
	if (t.id < key->id && k->newest_awaited < key->id)
		return false;
	add_ancestor(k, t, &pending);
	while (pending.n > 0) {
		const struct ring_key *next =
			machine_find_id(k, pending.at[--pending.n]);
		const struct after *a = next != NULL ? key_after(next) : NULL;

		for (uint32_t i = 0; a != NULL && i < a->n; i++)
			add_ancestor(k, a->edges[i].target, &pending);
	}
	ids_finish(&pending);
	return is_ancestor(k, key);
}

bool graph_has_cycle(struct machine *k, const struct ring_key *key,
		     const struct after *a)
{
	for (uint32_t i = 0; i < a->n; i++)
		if (target_reaches_key(k, a->edges[i].target, key))
			return true;
	return false;
}

void graph_clear_cache(struct machine *k)
{
	if (k->ancestors != NULL)
		clear_set(k->ancestors);
	free(k->ancestors);
	k->ancestors = NULL;
}

/* ---- Dependents ----
 *
 * A search scans all keys that have dependencies, oldest first, and repeats
 * until a pass finds no new dependent. A key is usually newer than its
 * dependencies, so the first pass finds nearly all. The search stores ids
 * instead of pointers, because keys may be removed between its steps. */

struct ring_search {
	/* Here, a queue's `bound` is the id of its oldest key in the set. */
	struct key_set set;
	bool has_begun;
	bool has_grown; /* this pass has found a dependent */
	struct ids unsorted;
	struct heap pass, next_pass; /* of ids */
	struct ids found;
};

static bool is_older(const void *a, const void *b, const void *data)
{
	(void)data;
	return *(const uint64_t *)a < *(const uint64_t *)b;
}

static const struct heap_order oldest_first = {.size = sizeof(uint64_t),
					       .is_before = is_older};

struct ring_search *ring_search_create(void)
{
	return xcalloc(1, sizeof(struct ring_search));
}

void ring_search_destroy(struct ring_search *s)
{
	if (s == NULL)
		return;
	clear_set(&s->set);
	ids_finish(&s->unsorted);
	heap_finish(&s->pass);
	heap_finish(&s->next_pass);
	ids_finish(&s->found);
	free(s);
}

void ring_search_add(struct ring_search *s, const struct ring_key *key)
{
	struct bucket *queue = find_or_add_bucket(&s->set.queues, key->queue);

	add_id(&s->set, key->id);
	if (queue->bound == 0 || key->id < queue->bound)
		queue->bound = key->id;
}

static bool depends_on_set(const struct after *a, const struct key_set *set)
{
	for (uint32_t i = 0; i < a->n; i++) {
		struct target t = a->edges[i].target;
		const struct bucket *queue = find_bucket(set->queues, t.queue);

		if (is_barrier(t) ? queue != NULL && queue->bound <= t.id
				  : has_id(set, t.id))
			return true;
	}
	return false;
}

static void begin_search(const struct machine *k, struct ring_search *s)
{
	for (const struct queue *q = &k->top; q != NULL; q = queue_next(k, q)) {
		const struct ids *done = &q->stages[STAGE_DONE];

		if (!q->has_dependencies)
			continue;
		/* Push in reverse: `unsorted` is consumed from its end, and the
		 * heap is fastest with ascending ids. */
		for (uint32_t i = q->all.n; i > 0; i--)
			ids_push(&s->unsorted, q->all.at[i - 1]);
		for (uint32_t i = done->n; i > 0; i--)
			ids_push(&s->unsorted, done->at[i - 1]);
	}
	s->has_begun = true;
}

static void enqueue_next_candidate(const struct machine *k,
				   struct ring_search *s)
{
	uint64_t id = s->unsorted.at[--s->unsorted.n];
	const struct ring_key *key = machine_find_id(k, id);

	if (key != NULL && key_after(key) != NULL && !has_id(&s->set, id))
		heap_push(&s->pass, &oldest_first, &id);
}

static void examine_next_candidate(const struct machine *k,
				   struct ring_search *s)
{
	uint64_t id = 0;

	heap_pop(&s->pass, &oldest_first, &id);
	const struct ring_key *key = machine_find_id(k, id);

	if (key == NULL || key_after(key) == NULL)
		return;
	if (depends_on_set(key_after(key), &s->set)) {
		ring_search_add(s, key);
		ids_push(&s->found, id);
		s->has_grown = true;
	} else {
		heap_push(&s->next_pass, &oldest_first, &id);
	}
}

static void begin_pass(struct ring_search *s)
{
	heap_finish(&s->pass);
	s->pass = s->next_pass;
	s->next_pass = (struct heap){0};
	s->has_grown = false;
}

bool machine_search_step(const struct machine *k, struct ring_search *s,
			 size_t n)
{
	if (!s->has_begun)
		begin_search(k, s);
	for (; n > 0; n--) {
		if (s->unsorted.n > 0)
			enqueue_next_candidate(k, s);
		else if (s->pass.n > 0)
			examine_next_candidate(k, s);
		else if (s->has_grown)
			begin_pass(s);
		else
			return true;
	}
	return false;
}

const uint64_t *ring_search_found(const struct ring_search *s, size_t *n)
{
	*n = s->found.n;
	return s->found.at;
}

size_t ring_search_bytes(const struct ring_search *s)
{
	size_t n_ids =
		(size_t)s->unsorted.n + s->pass.n + s->next_pass.n + s->found.n;

	return n_ids * sizeof(uint64_t) +
	       HASH_COUNT(s->set.keys) * sizeof(struct bucket);
}

/* ---- A key that waits for its own queue ---- */

static bool depends_on_whole_queue(const struct after *a, uint32_t queue)
{
	for (uint32_t i = 0; a != NULL && i < a->n; i++)
		if (is_barrier(a->edges[i].target) &&
		    a->edges[i].target.queue == queue)
			return true;
	return false;
}

/* List the newer unfinished keys in the queue of key that do not depend on it. */
static struct ids list_newer_independent_keys(const struct machine *k,
					      const struct ring_key *key)
{
	const struct ids *all = &queue_of(k, key)->all;
	struct ids inputs = {0};
	struct ring_search *dependents = NULL;

	for (uint32_t i = 0; i < all->n; i++) {
		uint64_t id = all->at[i];

		if (id <= key->id ||
		    depends_on_whole_queue(key_after(machine_find_id(k, id)),
					   key->queue))
			continue;
		if (dependents == NULL) {
			dependents = ring_search_create();
			ring_search_add(dependents, key);
			machine_search_step(k, dependents, SIZE_MAX);
		}
		if (!has_id(&dependents->set, id))
			ids_push(&inputs, id);
	}
	ring_search_destroy(dependents);
	ids_sort(&inputs);
	return inputs;
}

/* If *after names the key's own queue, add the newer unfinished keys of that
 * queue that do not depend on key. Returns 0, or frees *after and returns
 * -E2BIG. */
int depend_add_new_inputs(struct machine *k, const struct ring_key *key,
			  struct after **after)
{
	struct after *given = *after;

	if (k->level < RING_LEVEL_1_3 ||
	    !depends_on_whole_queue(given, key->queue))
		return 0;
	struct ids inputs = list_newer_independent_keys(k, key);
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
