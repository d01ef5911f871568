/* SPDX-License-Identifier: MIT */
/* Keys in memory, and how they are found: by name and by life, in hash tables
 * with chains. A table has one to four buckets for each key, so that memory
 * follows the number of keys. Lists of lives shrink in the same way.
 *
 * Users choose the names, and by finishing the other keys also the lives. So
 * both are hashed with a secret. */
#include "ring/machine/machine_impl.h"

#include <assert.h>
#include <stdalign.h>
#include <string.h>

#include "gossip/base/hash.h"
#include "gossip/base/mem.h"
#include "gossip/base/util.h"

#define BUCKETS_MIN 64
#define MOVES	    8 /* old buckets that are emptied with each change of a table */
#define AHEAD	    ((size_t)4) /* keys between two steps of prefetch() */
#define NEIGHBOURS  256 /* so many consecutive lives share a range of buckets */

static_assert(sizeof(struct key_slot) % alignof(struct ring_key) == 0,
	      "a key can stand behind its slot");

/* Allocate a key in which only the name is set. */
struct ring_key *key_alloc(const char *name, size_t len)
{
	size_t size = sizeof(struct key_slot) +
		      offsetof(struct ring_key, name) + len + 1;
	struct key_slot *slot = xcalloc(1, size);
	struct ring_key *key = (struct ring_key *)(slot + 1);

	assert(len > 0 && len <= RING_NAME_MAX);
	memcpy(key->name, name, len);
	key->name_len = (uint8_t)len;
	return key;
}

void key_free(struct ring_key *key)
{
	free(key->note);
	extra_free(key->extra);
	free(slot_of(key));
}

/* ---- Tables ---- */

/* Lives are numbered upwards, and each other key in a chain costs a cache miss. So
 * the mask + 1 lives that differ only within mask all get different buckets. The
 * secret shifts each such run, and rotates each block of NEIGHBOURS in it, so that
 * equal patterns in two runs do not meet. A block stays together, because keys are
 * mostly looked for in order: by a listing, or after a node's death. */
static size_t place_life(uint64_t id, size_t mask)
{
	uint64_t hash = hash_number(id | mask);
	uint64_t block = id / NEIGHBOURS;
	uint64_t rotation = (2 * block + 1) * hash >> 56;

	return ((block + hash) * NEIGHBOURS + (id + rotation) % NEIGHBOURS) &
	       mask;
}

/* The same name in many queues must not fill one bucket. */
static uint64_t hash_name(uint32_t queue, const char *name, size_t len)
{
	uint64_t hash = hash_bytes(name, len);

	return queue == RING_TOP ? hash : hash ^ hash_number(queue);
}

static struct ring_key **next_of(const struct table *t,
				 const struct ring_key *key)
{
	return &slot_of(key)->next[t->kind];
}

/* Get the one bucket in which names with this hash are. */
static struct ring_key **bucket_of_name(const struct table *t, uint64_t hash)
{
	bool has_moved = t->old.at == NULL || (hash & t->old.mask) < t->n_moved;
	const struct buckets *b = has_moved ? &t->now : &t->old;

	return &b->at[hash & b->mask];
}

static struct ring_key **bucket_of_life(const struct table *t, uint64_t id)
{
	if (t->old.at != NULL) {
		size_t i = place_life(id, t->old.mask);

		if (i >= t->n_moved)
			return &t->old.at[i];
	}
	return &t->now.at[place_life(id, t->now.mask)];
}

static struct ring_key **bucket_of(const struct table *t,
				   const struct ring_key *key)
{
	if (t->kind == TABLE_LIVES)
		return bucket_of_life(t, key->id);
	return bucket_of_name(t,
			      hash_name(key->queue, key->name, key->name_len));
}

static void put(const struct table *t, struct ring_key *key)
{
	struct ring_key **bucket = bucket_of(t, key);

	*next_of(t, key) = *bucket;
	*bucket = key;
}

/* Move the keys of n old buckets, or of as many as are left. */
static void table_move(struct table *t, size_t n)
{
	for (; t->old.at != NULL && n > 0; n--) {
		struct ring_key *key = t->old.at[t->n_moved++], *next;

		for (; key != NULL; key = next) {
			next = *next_of(t, key);
			put(t, key);
		}
		if (t->n_moved > t->old.mask) {
			free(t->old.at);
			t->old.at = NULL;
		}
	}
}

static void table_resize(struct table *t, size_t n_buckets)
{
	table_move(t, SIZE_MAX);
	t->old = t->now;
	t->n_moved = 0;
	t->now.at = xcalloc(n_buckets, sizeof(struct ring_key *));
	t->now.mask = n_buckets - 1;
}

void table_reserve(struct table *t, size_t n)
{
	size_t n_buckets = BUCKETS_MIN;

	while (n_buckets < n)
		n_buckets *= 2;
	table_resize(t, n_buckets);
}

void table_insert(struct table *t, struct ring_key *key)
{
	if (t->n++ > t->now.mask)
		table_resize(t, (t->now.mask + 1) * 2);
	table_move(t, MOVES);
	put(t, key);
}

void table_remove(struct table *t, const struct ring_key *key)
{
	struct ring_key **at = bucket_of(t, key);

	while (*at != key) {
		assert(*at != NULL);
		at = next_of(t, *at);
	}
	*at = *next_of(t, key);
	t->n--;
	table_move(t, MOVES);
	if (t->now.mask >= BUCKETS_MIN && t->n <= t->now.mask / 4)
		table_resize(t, (t->now.mask + 1) / 2);
}

struct ring_key *machine_find_in(const struct machine *k, uint32_t queue,
				 const char *name, size_t len)
{
	struct ring_key *key =
		*bucket_of_name(&k->by_name, hash_name(queue, name, len));

	while (key != NULL && (key->queue != queue || key->name_len != len ||
			       memcmp(key->name, name, len) != 0))
		key = slot_of(key)->next[TABLE_NAMES];
	return key;
}

struct ring_key *machine_find_meant(const struct machine *k, uint64_t id,
				    uint32_t queue, const char *name,
				    size_t len)
{
	struct ring_key *known = id != 0 ? machine_find_id(k, id) : NULL;

	if (known != NULL && known->name_len == len &&
	    memcmp(known->name, name, len) == 0)
		return known; /* The table of names would cost a cache miss. */
	return machine_find_in(k, known != NULL ? known->queue : queue, name,
			       len);
}

struct ring_key *machine_find_id(const struct machine *k, uint64_t id)
{
	struct ring_key *key = *bucket_of_life(&k->by_id, id);

	while (key != NULL && key->id != id)
		key = slot_of(key)->next[TABLE_LIVES];
	return key;
}

/* The processor overlaps its waits only in a short loop, so hashing comes first. */
void table_prefetch(const struct machine *k, const struct ids *ids, size_t from)
{
	struct ring_key **buckets[TABLE_PREFETCH];
	size_t n = least(TABLE_PREFETCH, ids->n - from);

	for (size_t i = 0; i < n; i++)
		buckets[i] = bucket_of_life(&k->by_id, ids->at[from + i]);
	for (size_t i = 0; i < n; i++) {
		const struct ring_key *first = *buckets[i];

		if (first == NULL)
			continue;
		__builtin_prefetch(first);
		__builtin_prefetch(&first->holder);
		__builtin_prefetch(first->name);
	}
}

/* Most of the time of a start would be spent waiting for memory. So the key, its
 * bucket, and the first key in that are fetched ahead, in this order. */
static void prefetch(const struct machine *k, size_t i)
{
	const struct table *t = &k->by_name;

	if (i + 3 * AHEAD >= k->n_loaded)
		return;
	__builtin_prefetch(slot_of(k->loaded[i + 3 * AHEAD]));
	__builtin_prefetch(&k->loaded[i + 3 * AHEAD]->queue);
	__builtin_prefetch(k->loaded[i + 3 * AHEAD]->name);
	__builtin_prefetch(bucket_of(t, k->loaded[i + 2 * AHEAD]));
	const struct ring_key *first = *bucket_of(t, k->loaded[i + AHEAD]);

	if (first == NULL)
		return;
	__builtin_prefetch(next_of(t, first));
	__builtin_prefetch(&first->queue);
	__builtin_prefetch(first->name);
}

bool table_load(struct machine *k, size_t i)
{
	struct ring_key *key = k->loaded[i];

	prefetch(k, i);
	if (machine_find_id(k, key->id) != NULL ||
	    machine_find_in(k, key->queue, key->name, key->name_len) != NULL)
		return false;
	table_insert(&k->by_id, key);
	table_insert(&k->by_name, key);
	k->loaded[i] = NULL;
	return true;
}

/* Its group is still a draft of its own. */
static void free_loaded(struct ring_key *key)
{
	if (key->group != NULL)
		free((char *)key->group - offsetof(struct key_group, name));
	key_free(key);
}

void table_drop_loaded(struct machine *k)
{
	for (size_t i = 0; i < k->n_loaded; i++)
		if (k->loaded[i] != NULL)
			free_loaded(k->loaded[i]);
	free((void *)k->loaded);
	k->loaded = NULL;
	k->n_loaded = k->cap_loaded = 0;
}

void table_init(struct machine *k)
{
	k->by_name.kind = TABLE_NAMES;
	k->by_id.kind = TABLE_LIVES;
	table_reserve(&k->by_name, 0);
	table_reserve(&k->by_id, 0);
}

void table_finish(struct machine *k)
{
	struct table *t = &k->by_id;
	struct ring_key *key;

	table_drop_loaded(k);
	table_move(t, SIZE_MAX);
	for (size_t i = 0; i <= t->now.mask; i++)
		while ((key = t->now.at[i]) != NULL) {
			t->now.at[i] = *next_of(t, key);
			key_free(key);
		}
	free(t->now.at);
	free(k->by_name.now.at);
	free(k->by_name.old.at);
}

/* ---- Lists of lives ---- */

static void ids_resize(struct ids *ids, uint32_t cap)
{
	ids->at = xrealloc(ids->at, cap * sizeof(uint64_t));
	ids->cap = cap;
}

void ids_push(struct ids *ids, uint64_t id)
{
	if (ids->n == ids->cap)
		ids_resize(ids, ids->cap + ids->cap / 2 + 4);
	ids->at[ids->n++] = id;
}

void ids_shrink(struct ids *ids)
{
	if (ids->cap > 64 && ids->n < ids->cap / 4)
		ids_resize(ids, ids->cap / 2);
}

void ids_sort(struct ids *ids)
{
	if (ids->n > 1)
		qsort(ids->at, ids->n, sizeof(*ids->at), compare_u64);
}

void ids_finish(struct ids *ids)
{
	free(ids->at);
	*ids = (struct ids){0};
}

/* ---- Queues ---- */

static bool is_older(const void *queues, size_t i, const void *id)
{
	return ((struct queue *const *)queues)[i]->pub.id <
	       *(const uint64_t *)id;
}

size_t queue_rank(const struct machine *k, uint64_t id)
{
	return lower_bound(k->n_queues, is_older, (const void *)k->queues, &id);
}

struct queue *queue_at(const struct machine *k, uint32_t id)
{
	if (id == RING_TOP)
		return (struct queue *)&k->top;
	size_t at = queue_rank(k, id);

	return at < k->n_queues && k->queues[at]->pub.id == id ? k->queues[at]
							       : NULL;
}
