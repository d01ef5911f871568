/* SPDX-License-Identifier: MIT */
#include "fs/keys/offers.h"

#include <stdlib.h>

#include "fs/text/item_risk.h"

#include <utlist.h>

#define IN_RECOVER (1U << RING_VIEW_RECOVER)
#define STALE_MIN  1024 /* fewer stale entries are not worth a new heap */

struct risky_offers {
	uint32_t submitter;
	struct heap ids; /* never empty */
	struct risky_offers *next;
};

static bool is_older(const void *a, const void *b, const void *data)
{
	(void)data;
	return *(const uint64_t *)a < *(const uint64_t *)b;
}

static const struct heap_order by_age = {
	.size = sizeof(uint64_t),
	.is_before = is_older,
};

/* ---- Which keys a worker may take ---- */

static bool is_for_workers(const struct ring_key *key)
{
	return key != NULL && key->state == RING_OFFERED &&
	       !ring_key_is_once(key);
}

static bool is_available(const struct ring *r, const struct ring_key *key)
{
	return is_for_workers(key) && !ring_is_restarting(r, key) &&
	       ring_shows(r, key, RING_VIEW_RECOVER);
}

static bool trusts_user(struct offers_trust trust, uint32_t uid)
{
	return !trust.is_limited || uid == 0 || uid == trust.uid;
}

bool offers_is_trusted(const struct ring_key *key, struct offers_trust trust)
{
	return trusts_user(trust, ring_key_submitter(key)) ||
	       item_risk(key->name, ring_key_item(key), true) == NULL;
}

static bool exist_at(const struct ring *r, uint32_t node,
		     struct offers_trust trust)
{
	size_t n = 0;
	const uint64_t *ids =
		ring_lives(r, RING_TOP, RING_VIEW_RECOVER, node, &n);

	for (size_t i = 0; i < n; i++) {
		const struct ring_key *key = ring_find_id(r, ids[i]);

		if (is_available(r, key) && offers_is_trusted(key, trust))
			return true;
	}
	return false;
}

bool offers_exist(const struct ring *r, struct offers_trust trust)
{
	return exist_at(r, ring_self(r), trust) ||
	       exist_at(r, RING_NONE, trust);
}

/* ---- Keys with risky items ---- */

static void add_risky(struct offers *o, const struct ring_key *key)
{
	struct risky_offers *risky = NULL;

	LL_SEARCH_SCALAR(o->risky, risky, submitter, ring_key_submitter(key));
	if (risky == NULL) {
		risky = xcalloc(1, sizeof(*risky));
		risky->submitter = ring_key_submitter(key);
		LL_PREPEND(o->risky, risky);
	}
	heap_push(&risky->ids, &by_age, &key->id);
	o->risky_version++;
}

static void remove_risky(struct offers *o, struct risky_offers *risky)
{
	LL_DELETE(o->risky, risky);
	heap_finish(&risky->ids);
	free(risky);
}

size_t offers_list_skipped(const struct offers *o, const struct ring *r,
			   struct offers_trust trust,
			   const struct ring_key **keys, size_t max)
{
	size_t n = 0;

	for (const struct risky_offers *risky = o->risky; risky != NULL;
	     risky = risky->next) {
		const uint64_t *ids = risky->ids.items;

		if (trusts_user(trust, risky->submitter))
			continue;
		for (size_t i = 0; i < risky->ids.n && n < max; i++) {
			const struct ring_key *key = ring_find_id(r, ids[i]);

			if (is_available(r, key) &&
			    !offers_is_trusted(key, trust))
				keys[n++] = key;
		}
	}
	return n;
}

/* ---- The order ---- */

void offers_finish(struct offers *o)
{
	while (o->risky != NULL)
		remove_risky(o, o->risky);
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

static size_t count_entries(const struct offers *o)
{
	size_t n = o->ready.n;

	for (const struct risky_offers *risky = o->risky; risky != NULL;
	     risky = risky->next)
		n += risky->ids.n;
	return n;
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
	if (count_entries(o) > 2 * count_offers(r) + STALE_MIN)
		offers_finish(o);
}

/* A key that was offered again can have several entries. */
static uint64_t pop_id(struct heap *h)
{
	uint64_t id = *(const uint64_t *)heap_first(h);

	while (h->n > 0 && *(const uint64_t *)heap_first(h) == id)
		heap_remove(h, &by_age, 0);
	return id;
}

/* Remove the oldest entry of the heaps that such a worker uses. Returns 0 if they are
 * empty. */
static uint64_t pop_oldest(struct offers *o, struct offers_trust trust)
{
	struct heap *oldest = &o->ready;
	struct risky_offers *owner = NULL;

	for (struct risky_offers *risky = o->risky; risky != NULL;
	     risky = risky->next)
		if (trusts_user(trust, risky->submitter) &&
		    (oldest->n == 0 ||
		     is_older(risky->ids.items, oldest->items, NULL))) {
			oldest = &risky->ids;
			owner = risky;
		}
	uint64_t id = oldest->n > 0 ? pop_id(oldest) : 0;

	if (owner != NULL && oldest->n == 0)
		remove_risky(o, owner);
	return id;
}

const struct ring_key *offers_pop(struct offers *o, const struct ring *r,
				  struct offers_trust trust)
{
	uint64_t id = 0;

	if (!o->is_built)
		build(o, r);
	while ((id = pop_oldest(o, trust)) != 0) {
		const struct ring_key *key = ring_find_id(r, id);

		if (!is_available(r, key))
			offers_defer(o, r, id);
		else if (!offers_is_trusted(key, trust))
			add_risky(o, key);
		else
			return key;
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
