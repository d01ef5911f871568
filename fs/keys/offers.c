/* SPDX-License-Identifier: MIT */
#include "fs/keys/offers.h"

#include <stdlib.h>

#include "fs/text/item_risk.h"
#include "gossip/base/hash.h"

#include <utlist.h>

#define IN_RECOVER (1U << RING_VIEW_RECOVER)
#define STALE_MIN  1024 /* stale entries tolerated before a rebuild */

struct ranked_id {
	uint64_t rank, id;
};

struct risky_offers {
	uint32_t submitter;
	struct heap ids; /* ranked by when they were skipped; never empty */
	struct risky_offers *next;
};

struct kept_place {
	uint64_t id, token; /* of the key */
	UT_hash_handle hh;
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

static bool has_lower_rank(const void *a, const void *b, const void *data)
{
	const struct ranked_id *x = a;
	const struct ranked_id *y = b;

	(void)data;
	return x->rank != y->rank ? x->rank < y->rank : x->id < y->id;
}

static const struct heap_order by_rank = {
	.size = sizeof(struct ranked_id),
	.is_before = has_lower_rank,
};

/* Remove the first entry, and its duplicates: a key that was offered again can have
 * several. */
static void pop_with_duplicates(struct heap *h, const struct heap_order *order,
				void *out)
{
	heap_pop(h, order, out);
	while (h->n > 0 && !order->is_before(out, heap_first(h), NULL))
		heap_remove(h, order, 0);
}

static uint64_t pop_id(struct heap *h)
{
	uint64_t id = 0;

	pop_with_duplicates(h, &by_age, &id);
	return id;
}

static uint64_t pop_ranked_id(struct heap *h)
{
	struct ranked_id first;

	pop_with_duplicates(h, &by_rank, &first);
	return first.id;
}

/* ---- Which keys a worker may take ---- */

static bool is_offered_to_workers(const struct ring_key *key)
{
	return key != NULL && key->state == RING_OFFERED &&
	       !ring_key_is_once(key);
}

static bool is_available(const struct ring *r, const struct ring_key *key)
{
	return is_offered_to_workers(key) && !ring_is_restarting(r, key) &&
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

static bool has_offers_for_node(const struct ring *r, uint32_t node,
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
	return has_offers_for_node(r, ring_self(r), trust) ||
	       has_offers_for_node(r, RING_NONE, trust);
}

/* ---- Keys with risky items ---- */

static void add_risky_key(struct offers *o, const struct ring_key *key)
{
	struct risky_offers *risky = NULL;

	LL_SEARCH_SCALAR(o->risky, risky, submitter, ring_key_submitter(key));
	if (risky == NULL) {
		risky = xcalloc(1, sizeof(*risky));
		risky->submitter = ring_key_submitter(key);
		LL_PREPEND(o->risky, risky);
	}
	heap_push(&risky->ids, &by_rank,
		  &(struct ranked_id){++o->risky_version, key->id});
}

static void free_risky_heap(struct offers *o, struct risky_offers *risky)
{
	LL_DELETE(o->risky, risky);
	heap_finish(&risky->ids);
	free(risky);
}

/* Pop the earliest skipped key whose submitter is trusted. Returns its id, or 0. */
static uint64_t pop_risky_key(struct offers *o, struct offers_trust trust)
{
	struct risky_offers *first = NULL;

	for (struct risky_offers *risky = o->risky; risky != NULL;
	     risky = risky->next)
		if (trusts_user(trust, risky->submitter) &&
		    (first == NULL ||
		     has_lower_rank(risky->ids.items, first->ids.items, NULL)))
			first = risky;
	if (first == NULL)
		return 0;
	uint64_t id = pop_ranked_id(&first->ids);

	if (first->ids.n == 0)
		free_risky_heap(o, first);
	return id;
}

size_t offers_list_skipped(const struct offers *o, const struct ring *r,
			   struct offers_trust trust,
			   const struct ring_key **keys, size_t max)
{
	size_t n = 0;

	for (const struct risky_offers *risky = o->risky; risky != NULL;
	     risky = risky->next) {
		const struct ranked_id *ids = risky->ids.items;

		if (trusts_user(trust, risky->submitter))
			continue;
		for (size_t i = 0; i < risky->ids.n && n < max; i++) {
			const struct ring_key *key = ring_find_id(r, ids[i].id);

			if (is_available(r, key) &&
			    !offers_is_trusted(key, trust))
				keys[n++] = key;
		}
	}
	return n;
}

/* ---- Requeued keys ---- */

static struct kept_place *find_kept_place(const struct offers *o, uint64_t id)
{
	struct kept_place *kept = NULL;

	HASH_FIND(hh, o->kept_places, &id, sizeof(id), kept);
	return kept;
}

void offers_keep_place(struct offers *o, const struct ring_key *key)
{
	if (key->queue != RING_TOP)
		return;
	struct kept_place *kept = find_kept_place(o, key->id);

	if (kept == NULL) {
		kept = xcalloc(1, sizeof(*kept));
		kept->id = key->id;
		HASH_ADD(hh, o->kept_places, id, sizeof(kept->id), kept);
	}
	kept->token = key->token;
}

/* Undo offers_keep_place() if the key was removed or has a new token. */
static void expire_kept_place(struct offers *o,
			      const struct ring_change *change)
{
	struct kept_place *kept = find_kept_place(o, change->key->id);

	if (kept == NULL ||
	    (!change->removed && kept->token == change->key->token))
		return;
	HASH_DEL(o->kept_places, kept);
	free(kept);
}

/* Return whether key goes behind the keys that were already waiting. */
static bool is_requeued(const struct offers *o, const struct ring_key *key)
{
	const struct kept_place *kept = find_kept_place(o, key->id);

	if (key->reason == RING_GIVEN_BACK && kept != NULL &&
	    kept->token == key->token)
		return false;
	return ring_key_is_requeued(key);
}

/* Return the log's time at which key became available. It stays the same if the offer
 * moves to another node. */
static uint64_t available_since_ms(const struct ring_key *key)
{
	return key->since_ms + key->backoff_ms;
}

/* Return whether key was already waiting when `requeued` was offered again, and so
 * goes first. Ids and tokens come from one counter, so id < token means that key
 * was created earlier, even if it was recovered later. */
static bool precedes_requeued(const struct ring_key *key,
			      const struct ring_key *requeued)
{
	return key->id < requeued->token ||
	       key->since_ms <= available_since_ms(requeued);
}

/* ---- The order ---- */

static void clear_heaps(struct offers *o)
{
	while (o->risky != NULL)
		free_risky_heap(o, o->risky);
	heap_finish(&o->ready);
	heap_finish(&o->requeued);
	heap_finish(&o->deferred);
	o->is_built = false;
}

void offers_finish(struct offers *o)
{
	clear_heaps(o);
	HASH_FREE_ALL(o->kept_places);
}

static void build_ready_heap(struct offers *o, const struct ring *r)
{
	size_t n = 0;
	uint64_t *ids = ring_list(r, RING_VIEW_RECOVER, &n);

	for (size_t i = 0; i < n; i++)
		heap_push(&o->ready, &by_age, &ids[i]);
	free(ids);
	o->is_built = true;
}

/* Count the top-level keys offered to this node or to all nodes. Unlike
 * ring_count(), this includes keys that recover/ currently hides. */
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
	size_t n = (size_t)o->ready.n + o->requeued.n;

	for (const struct risky_offers *risky = o->risky; risky != NULL;
	     risky = risky->next)
		n += risky->ids.n;
	return n;
}

void offers_on_change(struct offers *o, const struct ring *r,
		      const struct ring_change *change)
{
	expire_kept_place(o, change);
	if (!o->is_built || change->key->queue != RING_TOP)
		return;
	if (change->after & ~change->before & IN_RECOVER)
		heap_push(&o->ready, &by_age, &change->key->id);
	/* Rebuild the heaps when most entries are stale. Each stale entry stems from
	 * one change, so the amortized cost is O(1) pushes per change. */
	if (count_entries(o) > 2 * count_offers(r) + STALE_MIN)
		clear_heaps(o);
}

/* Return the oldest available key in o->ready that was not requeued, or NULL. Entries
 * before it are dropped or moved to other heaps. */
static const struct ring_key *first_ready(struct offers *o,
					  const struct ring *r)
{
	const uint64_t *id = NULL;

	while ((id = heap_first(&o->ready)) != NULL) {
		const struct ring_key *key = ring_find_id(r, *id);

		if (!is_available(r, key))
			offers_defer(o, r, *id);
		else if (is_requeued(o, key))
			heap_push(&o->requeued, &by_rank,
				  &(struct ranked_id){available_since_ms(key),
						      *id});
		else
			return key;
		pop_id(&o->ready);
	}
	return NULL;
}

/* Return the first available key in o->requeued, or NULL. Stale entries before it are
 * dropped or deferred. */
static const struct ring_key *first_requeued(struct offers *o,
					     const struct ring *r)
{
	const struct ranked_id *first = NULL;

	while ((first = heap_first(&o->requeued)) != NULL) {
		const struct ring_key *key = ring_find_id(r, first->id);

		if (is_available(r, key) &&
		    available_since_ms(key) == first->rank)
			return key;
		offers_defer(o, r, pop_ranked_id(&o->requeued));
	}
	return NULL;
}

/* Pop the id of the next candidate for a worker with this trust, or return 0. Skipped
 * keys come first, because they have already reached the front once. */
static uint64_t pop_candidate(struct offers *o, const struct ring *r,
			      struct offers_trust trust)
{
	uint64_t id = pop_risky_key(o, trust);

	if (id != 0)
		return id;
	const struct ring_key *ready = first_ready(o, r);
	const struct ring_key *requeued = first_requeued(o, r);

	if (ready != NULL &&
	    (requeued == NULL || precedes_requeued(ready, requeued)))
		return pop_id(&o->ready);
	return requeued != NULL ? pop_ranked_id(&o->requeued) : 0;
}

const struct ring_key *offers_pop(struct offers *o, const struct ring *r,
				  struct offers_trust trust)
{
	uint64_t id = 0;

	if (!o->is_built)
		build_ready_heap(o, r);
	while ((id = pop_candidate(o, r, trust)) != 0) {
		const struct ring_key *key = ring_find_id(r, id);

		if (!is_available(r, key))
			offers_defer(o, r, id);
		else if (!offers_is_trusted(key, trust))
			add_risky_key(o, key);
		else
			return key;
	}
	return NULL;
}

/* A key that the ring last reported as hidden is dropped. offers_on_change() adds it
 * again when it becomes visible. */
void offers_defer(struct offers *o, const struct ring *r, uint64_t id)
{
	const struct ring_key *key = ring_find_id(r, id);

	if (o->is_built && is_offered_to_workers(key) &&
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
