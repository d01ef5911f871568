/* SPDX-License-Identifier: MIT */
/* Ordered lists of keys, as binary heaps. Ties are broken by key id, so that
 * all replicas take the keys in the same order. A new key usually sorts last,
 * and then stays at the end of the array. Removing the key at the end costs
 * O(1), and any other key O(log n). */
#include "gossip/base/heap.h"
#include "ring/machine/machine_impl.h"

/* The heaps store ids, and looking up their keys is most of the cost of an
 * update. Each sift step compares two children, and then uses one of them twice
 * more, so the last two lookups are cached. */
struct sort_context {
	const struct machine *k;
	struct list list;
	struct ring_key *moving;  /* the key that is being placed, or NULL */
	struct ring_key **recent; /* the last two lookups, or NULLs */
};

static inline struct ring_key *find_key_cached(const struct sort_context *s,
					       uint64_t id)
{
	if (s->moving != NULL && s->moving->id == id)
		return s->moving;
	for (size_t i = 0; i < 2; i++)
		if (s->recent[i] != NULL && s->recent[i]->id == id)
			return s->recent[i];
	s->recent[1] = s->recent[0];
	s->recent[0] = machine_find_id(s->k, id);
	return s->recent[0];
}

uint64_t order_since_ms(const struct ring_key *key)
{
	if (key->submitting) /* never ready while being submitted */
		return UINT64_MAX;
	if (key->state == RING_OFFERED && ring_key_is_once(key))
		return UINT64_MAX; /* only `once` takes it, not a worker */
	return key->since_ms + key->backoff_ms;
}

uint64_t order_asked_us(const struct ring_key *key)
{
	return key->queue != RING_TOP || key->flags & RING_FLAG_CANCELLED
		       ? key->since_us
		       : UINT64_MAX;
}

static uint64_t sort_value_of(const struct sort_context *s,
			      const struct ring_key *key)
{
	if (s->list.order != ORDER_SINCE)
		return s->list.order == ORDER_AT ? key_at_us(key) : key->place;
	return ring_key_is_once(key) && done_is_permanent(s->k, key)
		       ? UINT64_MAX
		       : order_since_ms(key);
}

static bool is_before(const void *item_a, const void *item_b, const void *data)
{
	const struct sort_context *s = data;
	uint64_t id_a = *(const uint64_t *)item_a;
	uint64_t id_b = *(const uint64_t *)item_b;

	if (s->list.order == ORDER_ID)
		return id_a < id_b;
	const struct ring_key *a = find_key_cached(s, id_a);
	const struct ring_key *b = find_key_cached(s, id_b);

	/* Only reports use this order. Without a tie-break, the many keys that
	 * a join moves cost O(1) each. */
	if (s->list.order == ORDER_ASKED)
		return order_asked_us(a) < order_asked_us(b);
	uint64_t rank_a = sort_value_of(s, a);
	uint64_t rank_b = sort_value_of(s, b);

	if (s->list.order == ORDER_TURN && a->priority != b->priority)
		return a->priority > b->priority;
	return rank_a != rank_b ? rank_a < rank_b : id_a < id_b;
}

static void store_heap_index(const void *id, uint32_t at, const void *data)
{
	const struct sort_context *s = data;
	struct ring_key *key = find_key_cached(s, *(const uint64_t *)id);

	slot_of(key)->pos[s->list.kind] = at;
}

/* Restore the heap order of list after key was added or changed. */
void order_settle(const struct machine *k, struct list list,
		  struct ring_key *key)
{
	struct ring_key *recent[2] = {NULL};
	const struct sort_context s = {k, list, key, recent};
	const struct heap_order order = {sizeof(key->id), is_before,
					 store_heap_index, &s};
	struct heap heap = {list.ids->at, list.ids->n, list.ids->cap};

	if (list.order != ORDER_NONE)
		heap_replace(&heap, &order, slot_of(key)->pos[list.kind],
			     &key->id);
}

/* Insert the keys again, in place. Most are in order, and so cost one comparison. */
void order_rebuild(const struct machine *k, struct list list)
{
	uint32_t n = list.ids->n;

	for (uint32_t i = 0; i < n; i++) {
		list.ids->n = i + 1;
		order_settle(k, list, machine_find_id(k, list.ids->at[i]));
	}
}

struct ring_key *order_first(const struct machine *k, const struct ids *list)
{
	return list->n > 0 ? machine_find_id(k, list->at[0]) : NULL;
}

/* Count up to `most` keys that are due at now_ms in the subtree at heap index
 * i. If a key is not due, neither is any key below it. */
size_t order_count(const struct machine *k, const struct ids *list,
		   uint64_t now_ms, uint32_t i, size_t most)
{
	size_t n = 1;

	if (i >= list->n || most == 0 ||
	    order_since_ms(machine_find_id(k, list->at[i])) > now_ms)
		return 0;
	n += order_count(k, list, now_ms, 2 * i + 1, most - n);
	return n + order_count(k, list, now_ms, 2 * i + 2, most - n);
}

/* Copy the ids of the first `most` ready keys to out, in starting order, and
 * return their number. The heap is not modified: the next key is always a child
 * of one already copied, so a temporary heap tracks those children. */
size_t order_turns(const struct machine *k, const struct ids *ready,
		   uint64_t *out, size_t most)
{
	struct ring_key *recent[2] = {NULL};
	const struct sort_context s = {k, {.order = ORDER_TURN}, NULL, recent};
	const struct heap_order order = {sizeof(*out), is_before, NULL, &s};
	struct heap next = {0};
	size_t n = 0;

	if (ready->n > 0)
		heap_push(&next, &order, &ready->at[0]);
	for (; n < most && next.n > 0; n++) {
		heap_pop(&next, &order, &out[n]);
		size_t at =
			slot_of(machine_find_id(k, out[n]))->pos[LIST_STAGE];

		for (size_t c = 2 * at + 1; c <= 2 * at + 2 && c < ready->n;
		     c++)
			heap_push(&next, &order, &ready->at[c]);
	}
	heap_finish(&next);
	return n;
}
