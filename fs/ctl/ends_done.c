/* SPDX-License-Identifier: MIT */
#include "fs/ctl/ends_done.h"

#include <errno.h>

#include "gossip/base/util.h"

#define SLICE 2048 /* keys per loop iteration: about 1 ms */

struct done_key {
	uint64_t ended_us, id;
};

#define KEY_BYTES                                                              \
	(sizeof(uint64_t) + sizeof(struct done_key) +                          \
	 2 * sizeof(struct index_slot))

static bool is_older(const void *key_a, const void *key_b, const void *)
{
	const struct done_key *a = key_a, *b = key_b;

	return a->ended_us != b->ended_us ? a->ended_us < b->ended_us
					  : a->id < b->id;
}

static const struct heap_order by_age = {.size = sizeof(struct done_key),
					 .is_before = is_older};

static bool was_taken(const struct ends_done *d, const struct ring_end *end)
{
	if (d->taken.n == 0)
		return false;
	uint64_t hash = ended_hash(end);
	size_t at = index_begin(&d->taken, hash);

	return index_next(&d->taken, hash, &at) != NULL;
}

void ends_done_finish(struct ends_done *d)
{
	free(d->ids.base);
	heap_finish(&d->heap);
	index_finish(&d->taken);
}

static void add_ids(struct ends_done *d, struct stream *s, const uint64_t *ids,
		    size_t n)
{
	if (stream_charge(s, n * KEY_BYTES) == 0)
		buf_put(&d->ids, ids, n * sizeof(*ids));
}

static void select_queue(struct ends_done *d, struct stream *s, uint32_t queue,
			 struct bytes_in names)
{
	const struct ring *ring = s->tree->ring;

	if (bytes_left(&names) == 0) {
		size_t n = 0;
		const uint64_t *ids =
			ring_lives(ring, queue, RING_VIEW_DONE, RING_NONE, &n);

		add_ids(d, s, ids, n);
	}
	for (const char *name; (name = ended_next_name(&names)) != NULL;) {
		const struct ring_key *key = ring_find_in(ring, queue, name);

		if (key != NULL && key->state == RING_DONE)
			add_ids(d, s, &key->id, 1);
	}
}

void ends_done_select(struct ends_done *d, struct stream *s,
		      const struct ended_selection *selection)
{
	if (d->is_selected)
		return;
	d->is_selected = true;
	d->next_us = most(d->next_us, selection->since_us);
	for (struct bytes_in in = selection->queues; bytes_left(&in) > 0;) {
		uint32_t queue = ended_next_queue(&in);

		if (ring_queue_id(s->tree->ring, queue) != NULL)
			select_queue(d, s, queue, selection->names);
	}
}

bool ends_done_sort(struct ends_done *d, const struct ring *ring)
{
	for (size_t i = 0; i < SLICE && d->ids.len > 0; i++) {
		uint64_t id;

		d->ids.len -= sizeof(id);
		memcpy(&id, d->ids.base + d->ids.len, sizeof(id));
		const struct ring_key *key = ring_find_id(ring, id);

		if (key != NULL && key->since_us >= d->next_us)
			heap_push(&d->heap, &by_age,
				  &(struct done_key){key->since_us, id});
	}
	return d->ids.len == 0;
}

int ends_done_take(struct ends_done *d, const struct ring *ring,
		   uint64_t until_us, struct ring_end *out)
{
	const struct done_key *first = heap_first(&d->heap);
	struct done_key next;

	if (first == NULL || first->ended_us >= until_us)
		return -ENOENT;
	heap_pop(&d->heap, &by_age, &next);
	const struct ring_key *key = ring_find_id(ring, next.id);

	if (next.ended_us < d->next_us || key == NULL ||
	    key->state != RING_DONE || key->since_us != next.ended_us)
		return 0;
	ring_describe_end(ring, key, out);
	if (was_taken(d, out)) /* its name was selected twice */
		return 0;
	index_put(&d->taken, ended_hash(out), d);
	return 1;
}

bool ends_done_pass(struct ends_done *d, const struct ring_end *end)
{
	d->next_us = most(d->next_us, end->ended_us + 1);
	return !was_taken(d, end);
}
