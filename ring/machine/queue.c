/* SPDX-License-Identifier: MIT */
/* Lists of keys that wait: a node's offers wait for a worker, done keys wait to
 * be forgotten.
 *
 * Each list is a binary heap, ordered by when the wait began, and by life where
 * that is the same. So the longest wait comes first, and all replicas take the
 * keys in the same order. A key that joins has mostly waited least, and stays
 * at the end. A key that leaves from the end costs nothing, others O(log n). */
#include "gossip/base/heap.h"
#include "ring/machine/machine_impl.h"

uint64_t queue_since_ms(const struct ring_key *key)
{
	if (key->submitting) /* it is not ready, whatever the time */
		return UINT64_MAX;
	if (key->state == RING_OFFERED && ring_key_is_once(key))
		return UINT64_MAX; /* it waits for no worker, so it is not sent */
	return key->since_ms + key->backoff_ms;
}

struct ring_key *queue_first(const struct machine *k, const struct ids *queue)
{
	return queue->n > 0 ? machine_find_id(k, queue->at[0]) : NULL;
}

/* If a key does not wait yet, no key below it in the heap does. */
size_t queue_count(const struct machine *k, const struct ids *queue,
		   uint64_t now_ms, uint32_t i, size_t most)
{
	size_t n = 1;

	if (i >= queue->n || most == 0 ||
	    queue_since_ms(machine_find_id(k, queue->at[i])) > now_ms)
		return 0;
	n += queue_count(k, queue, now_ms, 2 * i + 1, most - n);
	return n + queue_count(k, queue, now_ms, 2 * i + 2, most - n);
}

static bool is_before(const void *id_a, const void *id_b, const void *k)
{
	const struct ring_key *a = machine_find_id(k, *(const uint64_t *)id_a);
	const struct ring_key *b = machine_find_id(k, *(const uint64_t *)id_b);
	uint64_t since_a = queue_since_ms(a), since_b = queue_since_ms(b);

	return since_a != since_b ? since_a < since_b : a->id < b->id;
}

static void on_move(const void *id, uint32_t at, const void *k)
{
	struct ring_key *key = machine_find_id(k, *(const uint64_t *)id);

	slot_of(key)->pos[LIST_GROUP] = at;
}

void queue_settle(struct machine *k, struct ids *queue, struct ring_key *key)
{
	const struct heap_order order = {sizeof(key->id), is_before, on_move,
					 k};
	struct heap heap = {queue->at, queue->n, queue->cap};

	heap_replace(&heap, &order, slot_of(key)->pos[LIST_GROUP], &key->id);
}
