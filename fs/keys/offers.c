/* SPDX-License-Identifier: MIT */
#include "fs/keys/offers.h"

#include <stdlib.h>

#define IN_RECOVER (1U << RING_VIEW_RECOVER)
#define STALE_MIN  1024 /* fewer stale entries are not worth a new heap */

static bool is_older(const void *a, const void *b, const void *data)
{
	(void)data;
	return *(const uint64_t *)a < *(const uint64_t *)b;
}

static const struct heap_order by_age = {
	.size = sizeof(uint64_t),
	.is_before = is_older,
};

void offers_finish(struct offers *o)
{
	heap_finish(&o->ready);
	heap_finish(&o->deferred);
	o->is_built = false;
}

static void build(struct offers *o, const struct ring *r)
{
	size_t n = 0;
	uint64_t *ids = ring_list(r, RING_VIEW_RECOVER, &n);

	for (size_t i = 0; i < n; i++)
		heap_push(&o->ready, &by_age, &ids[i]);
	free(ids);
	o->is_built = true;
}

/* Count what build() would list. Unlike ring_count(), this includes hidden keys. */
static size_t count_offers(const struct ring *r)
{
	size_t n_own = 0;
	size_t n_open = 0;

	ring_lives(r, RING_TOP, RING_VIEW_RECOVER, ring_self(r), &n_own);
	ring_lives(r, RING_TOP, RING_VIEW_RECOVER, RING_NONE, &n_open);
	return n_own + n_open;
}

void offers_on_change(struct offers *o, const struct ring *r,
		      const struct ring_change *change)
{
	if (!o->is_built || change->key->queue != RING_TOP)
		return;
	if (change->after & ~change->before & IN_RECOVER)
		heap_push(&o->ready, &by_age, &change->key->id);
	/* Each stale entry stems from a change, so a new heap costs O(1) pushes for
	 * each change. */
	if (o->ready.n > 2 * count_offers(r) + STALE_MIN)
		offers_finish(o);
}

static bool is_for_workers(const struct ring_key *key)
{
	return key != NULL && key->state == RING_OFFERED &&
	       !ring_key_is_once(key);
}

/* A key that was offered again can have several entries. */
static uint64_t pop_id(struct heap *h)
{
	uint64_t id = *(const uint64_t *)heap_first(h);

	while (h->n > 0 && *(const uint64_t *)heap_first(h) == id)
		heap_remove(h, &by_age, 0);
	return id;
}

const struct ring_key *offers_pop(struct offers *o, const struct ring *r)
{
	if (!o->is_built)
		build(o, r);
	while (o->ready.n > 0) {
		uint64_t id = pop_id(&o->ready);
		const struct ring_key *key = ring_find_id(r, id);

		if (is_for_workers(key) && !ring_is_restarting(r, key) &&
		    ring_shows(r, key, RING_VIEW_RECOVER))
			return key;
		offers_defer(o, r, id);
	}
	return NULL;
}

/* A key that was last reported as hidden comes back by offers_on_change(). */
void offers_defer(struct offers *o, const struct ring *r, uint64_t id)
{
	const struct ring_key *key = ring_find_id(r, id);

	if (o->is_built && is_for_workers(key) &&
	    ring_key_is_reported(key, RING_VIEW_RECOVER))
		heap_push(&o->deferred, &by_age, &id);
}

void offers_restore(struct offers *o)
{
	while (o->deferred.n > 0) {
		uint64_t id = pop_id(&o->deferred);

		heap_push(&o->ready, &by_age, &id);
	}
}
