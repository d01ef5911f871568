/* SPDX-License-Identifier: MIT */
/* The groups of a queue, and the choice of the next ready key.
 *
 * A group keeps its waiting keys in a sorted set, `line`. The group is open
 * while its limit, rate and ordering allow one of those keys to start. Open
 * groups are in a heap, sorted by the priority of that key and then by rank.
 * The rank is the key's position in the queue (`place`), or the token of the
 * group's last start (`turn`) if that is later. So a group that was just served
 * moves behind all waiting groups, and a closed group adds no cost to taking a
 * key. Keys without a group stay in the queue's own heap, and share one rank.
 *
 * Nearly all of this is derived from the keys. The rest is the group's state:
 * its last start, kept while it has waiting or running keys, and its rate
 * limiter, kept until it has fully recovered. A group exists while it has keys
 * or state. In the store:
 *
 *   for each group with state, in any order:
 *       queue u32 | turn u64 | busy_us u64 | is_pausing u8 | name_len u8 | name
 *
 * The state hash includes the sum of the XXH3 hashes of these records. */
#include "ring/machine/machine_impl.h"

#include <assert.h>
#include <string.h>
#include <xxhash.h>

#include "gossip/base/util.h"
#include "ring/machine/queue/pace.h"

#define NOT_IN_HEAP UINT32_MAX
#define STATE_BYTES (4 + 8 + 8 + 1 + 1)

/* An element of a group's sorted set of waiting keys. */
struct waiting_entry {
	struct treap node;
	struct ring_key *key;
};

/* The sort key of a group's waiting keys. Ready keys come first, followed by
 * keys that keep their position during a back-off. */
struct position {
	bool is_backing_off;
	int priority;
	uint64_t place, id;
};

struct state {
	uint64_t turn, busy_us;
	bool is_pausing;
};

static struct key_group *group_of(const struct ring_key *key)
{
	return (struct key_group *)(key->group -
				    offsetof(struct key_group, name));
}

static int compare_numbers(uint64_t a, uint64_t b)
{
	return (a > b) - (a < b);
}

/* ---- The waiting keys of a group ---- */

static bool belongs_in_waiting_set(const struct ring_key *key)
{
	if (key->state == RING_OFFERED)
		return !key->submitting;
	return key->state == RING_DELAYED && key->backoff_ms > 0 &&
	       key->place != 0;
}

static struct position position_of(const struct ring_key *key)
{
	return (struct position){key->state == RING_DELAYED, key->priority,
				 key->place, key->id};
}

static int compare_positions(const void *sought, const struct treap *node)
{
	const struct position *a = sought;
	const struct position b =
		position_of(((const struct waiting_entry *)node)->key);

	if (a->is_backing_off != b.is_backing_off)
		return a->is_backing_off ? 1 : -1;
	if (a->priority != b.priority)
		return b.priority - a->priority;
	return a->place != b.place ? compare_numbers(a->place, b.place)
				   : compare_numbers(a->id, b.id);
}

/* Return the first key of g with at most this priority, or NULL. is_backing_off
 * selects the keys in a back-off instead of the ready keys. */
static struct ring_key *first_key_up_to_priority(const struct key_group *g,
						 bool is_backing_off,
						 int priority)
{
	const struct position from = {is_backing_off, priority, 0, 0};
	const struct waiting_entry *s =
		(struct waiting_entry *)treap_lower_bound(g->line, &from,
							  compare_positions);

	return s != NULL && position_of(s->key).is_backing_off == is_backing_off
		       ? s->key
		       : NULL;
}

/* Return a key in a back-off that has the same priority as key and an earlier
 * position, or NULL. */
static struct ring_key *backoff_key_ahead(const struct key_group *g,
					  const struct ring_key *key)
{
	struct ring_key *other =
		first_key_up_to_priority(g, true, key->priority);

	if (other == NULL || other->priority != key->priority)
		return NULL;
	return (other->place != key->place ? other->place < key->place
					   : other->id < key->id)
		       ? other
		       : NULL;
}

static bool has_ordered_groups(const struct queue *q)
{
	return q->pub.policy[RING_POLICY_GROUP_LIMIT] == 1;
}

static bool is_at_group_limit(const struct queue *q, const struct key_group *g)
{
	uint64_t limit = q->pub.policy[RING_POLICY_GROUP_LIMIT];

	return limit != 0 && g->n_running >= limit;
}

/* Get the key of g that may start now, or NULL. Each iteration skips a priority
 * that is held up by an earlier key in its back-off. */
static struct ring_key *next_startable_key(const struct queue *q,
					   const struct key_group *g)
{
	if (g->is_pausing || is_at_group_limit(q, g))
		return NULL;
	struct ring_key *key =
		first_key_up_to_priority(g, false, RING_PRIORITY_MAX);

	while (key != NULL && has_ordered_groups(q) &&
	       backoff_key_ahead(g, key) != NULL)
		key = first_key_up_to_priority(g, false, key->priority - 1);
	return key;
}

/* ---- The heaps ---- */

struct sort_context {
	enum group_heap heap;
	struct pace pace; /* only for GROUPS_KEPT */
};

static bool has_persistent_state(const struct key_group *g)
{
	return g->turn != 0 || g->busy_us != 0;
}

/* Return the state machine time of the next change in g's rate limiter: when it
 * allows a start again if it is blocking, or else when it has fully recovered.
 * Returns UINT64_MAX if it is idle. */
static uint64_t rate_limit_due_ms(struct pace pace, const struct key_group *g)
{
	if (g->is_pausing)
		return pace_opens_ms(pace, g->busy_us);
	return g->busy_us != 0 ? (g->busy_us + 999) / 1000 : UINT64_MAX;
}

static bool is_before(const void *item_a, const void *item_b, const void *data)
{
	const struct key_group *a = *(struct key_group *const *)item_a;
	const struct key_group *b = *(struct key_group *const *)item_b;
	const struct sort_context *s = data;
	int side = 0;

	if (s->heap == GROUPS_LARGE)
		side = compare_numbers(b->n_unfinished, a->n_unfinished);
	else if (s->heap == GROUPS_OPEN && a->priority != b->priority)
		side = b->priority - a->priority;
	else if (s->heap == GROUPS_OPEN)
		side = compare_numbers(a->rank, b->rank);
	else if (a->busy_us == 0 && b->busy_us == 0)
		return false; /* Neither is ever due. */
	else
		side = compare_numbers(rate_limit_due_ms(s->pace, a),
				       rate_limit_due_ms(s->pace, b));
	return (side != 0 ? side : strcmp(a->name, b->name)) < 0;
}

static void store_heap_index(const void *item, uint32_t at, const void *data)
{
	const struct sort_context *s = data;

	(*(struct key_group *const *)item)->at[s->heap] = at;
}

static struct key_group *group_at(const struct queue *q, enum group_heap heap,
				  uint32_t at)
{
	const struct heap *h = &q->groups.heaps[heap];

	return at < h->n ? ((struct key_group **)h->items)[at] : NULL;
}

/* If `belongs`, insert g into the heap or update its position. Otherwise remove
 * g from the heap. */
static void update_heap(struct queue *q, enum group_heap heap,
			struct key_group *g, bool belongs)
{
	if (!belongs && g->at[heap] == NOT_IN_HEAP)
		return;
	const struct sort_context s = {heap,
				       pace_of(q, RING_POLICY_GROUP_RATE)};
	const struct heap_order order = {sizeof(struct key_group *), is_before,
					 store_heap_index, &s};
	struct heap *h = &q->groups.heaps[heap];

	if (!belongs) {
		heap_remove(h, &order, g->at[heap]);
		g->at[heap] = NOT_IN_HEAP;
	} else if (g->at[heap] == NOT_IN_HEAP) {
		heap_push(h, &order, (const void *)&g);
	} else {
		heap_replace(h, &order, g->at[heap], (const void *)&g);
	}
	if (h->cap > 64 && h->n < h->cap / 4) {
		h->cap /= 2;
		h->items = xrealloc(h->items, h->cap * order.size);
	}
}

/* Copy the first `most` groups of a heap to out, in order, and return their
 * number. The heap is not modified: the next group is always a child of one
 * already copied, so a temporary heap tracks those children. */
static size_t list_first_groups(const struct queue *q, enum group_heap heap,
				struct key_group **out, size_t most)
{
	const struct sort_context s = {.heap = heap};
	const struct heap_order order = {sizeof(struct key_group *), is_before,
					 NULL, &s};
	struct key_group *g = group_at(q, heap, 0);
	struct heap next = {0};
	size_t n = 0;

	if (g != NULL)
		heap_push(&next, &order, (const void *)&g);
	for (; n < most && next.n > 0; n++) {
		heap_pop(&next, &order, (void *)&out[n]);
		for (uint32_t c = 1; c <= 2; c++) {
			g = group_at(q, heap, 2 * out[n]->at[heap] + c);
			if (g != NULL)
				heap_push(&next, &order, (const void *)&g);
		}
	}
	heap_finish(&next);
	return n;
}

/* ---- Creating and removing groups ---- */

static int compare_names(const void *name, const struct treap *node)
{
	return strcmp(name, ((const struct key_group *)node)->name);
}

static void encode_group_state(struct buf *b, const struct queue *q,
			       const struct key_group *g)
{
	size_t len = strlen(g->name);

	buf_u32(b, q->pub.id);
	buf_u64(b, g->turn);
	buf_u64(b, g->busy_us);
	buf_u8(b, g->is_pausing);
	buf_u8(b, (uint8_t)len);
	buf_put(b, g->name, len);
}

static uint64_t hash_state(struct machine *k, const struct queue *q,
			   const struct key_group *g)
{
	if (!has_persistent_state(g))
		return 0;
	k->scratch.len = 0;
	encode_group_state(&k->scratch, q, g);
	return XXH3_64bits(k->scratch.base, k->scratch.len);
}

static void set_state(struct machine *k, struct queue *q, struct key_group *g,
		      struct state s)
{
	assert(s.busy_us != 0 || !s.is_pausing);
	k->group_sum -= hash_state(k, q, g);
	g->turn = s.turn;
	g->busy_us = s.busy_us;
	g->is_pausing = s.is_pausing;
	k->group_sum += hash_state(k, q, g);
	update_heap(q, GROUPS_KEPT, g, has_persistent_state(g));
}

static void set_last_start_and_rate(struct machine *k, struct queue *q,
				    struct key_group *g, uint64_t turn,
				    uint64_t busy_us)
{
	struct pace pace = pace_of(q, RING_POLICY_GROUP_RATE);

	if (busy_us <= k->now_ms * 1000)
		busy_us = 0;
	set_state(k, q, g,
		  (struct state){turn, busy_us,
				 pace_opens_ms(pace, busy_us) > k->now_ms});
}

/* A group's memory is normally charged to its keys (memory.c). A group without
 * keys is charged to the queue. */
static void charge_empty_group(struct machine *k, struct queue *q,
			       const struct key_group *g, int n)
{
	uint64_t bytes =
		(uint64_t)(n * (int64_t)key_group_bytes(strlen(g->name)));

	k->memory += bytes;
	q->bytes[ACCOUNT_PINNED] += bytes;
	q->pub.bytes += bytes;
}

/* Find or insert the group of q that has draft's name. Takes ownership of
 * draft. */
static struct key_group *intern_group(struct machine *k, struct queue *q,
				      struct key_group *draft)
{
	struct treap *found = treap_lower_bound(q->groups.by_name, draft->name,
						compare_names);

	if (found != NULL && compare_names(draft->name, found) == 0) {
		free(draft);
		return (struct key_group *)found;
	}
	for (int i = 0; i < N_GROUP_HEAPS; i++)
		draft->at[i] = NOT_IN_HEAP;
	treap_insert(&q->groups.by_name, &draft->node, draft->name,
		     compare_names);
	charge_empty_group(k, q, draft, 1);
	return draft;
}

/* Recompute everything that is derived from the keys and state of g. Frees g if
 * it has neither. */
static void refresh_group(struct machine *k, struct queue *q,
			  struct key_group *g)
{
	const struct ring_key *next = next_startable_key(q, g);

	if (g->turn != 0 && g->line == NULL && g->n_running == 0 && !k->loading)
		set_state(k, q, g,
			  (struct state){0, g->busy_us, g->is_pausing});
	if (next != NULL) {
		g->priority = next->priority;
		g->rank = most(next->place, g->turn);
	}
	update_heap(q, GROUPS_OPEN, g, next != NULL);
	update_heap(q, GROUPS_LARGE, g, g->n_unfinished > 1);
	if (g->n_keys > 0 || has_persistent_state(g))
		return;
	assert(g->line == NULL && g->n_running == 0);
	charge_empty_group(k, q, g, -1);
	free(treap_remove(&q->groups.by_name, g->name, compare_names));
	if (q->groups.by_name == NULL)
		q->groups.turn = 0;
}

void groups_finish(struct machine *k, struct queue *q)
{
	while (q->groups.by_name != NULL) {
		struct key_group *g =
			(struct key_group *)treap_unlink(&q->groups.by_name);

		k->group_sum -= hash_state(k, q, g);
		if (g->n_keys == 0)
			charge_empty_group(k, q, g, -1);
		while (g->line != NULL)
			free(treap_unlink(&g->line));
		free(g);
	}
	for (int i = 0; i < N_GROUP_HEAPS; i++)
		heap_finish(&q->groups.heaps[i]);
}

/* ---- Keys ---- */

static void attach_to_group(struct machine *k, struct ring_key *key,
			    struct key_group *draft)
{
	struct queue *q = queue_of(k, key);
	struct key_group *g = intern_group(k, q, draft);

	if (g->n_keys++ == 0)
		charge_empty_group(k, q, g, -1);
	key->group = g->name;
}

bool key_group_is(const struct ring_key *key, struct ring_bytes name)
{
	if (key->group == NULL || name.len == 0)
		return key->group == NULL && name.len == 0;
	return strlen(key->group) == name.len &&
	       memcmp(key->group, name.base, name.len) == 0;
}

void key_group_set(struct machine *k, struct ring_key *key,
		   struct ring_bytes name)
{
	if (key_group_is(key, name))
		return;
	/* A key in a back-off must not hold up its new group. */
	if (key->state == RING_DELAYED)
		key->place = 0;
	key_group_drop(k, key);
	key->group = NULL;
	if (name.len > 0)
		attach_to_group(k, key, key_group_draft(name.base, name.len));
}

void key_group_drop(struct machine *k, const struct ring_key *key)
{
	if (key->group == NULL)
		return;
	struct key_group *g = group_of(key);

	if (--g->n_keys == 0)
		charge_empty_group(k, queue_of(k, key), g, 1);
	refresh_group(k, queue_of(k, key), g);
}

static void adjust_key_counts(struct key_group *g, const struct ring_key *key,
			      int n)
{
	if (key->state != RING_DONE)
		g->n_unfinished += (uint32_t)n;
	if (ring_key_is_running(key) || key_is_restarting(key))
		g->n_running += (uint32_t)n;
}

void key_group_leave(const struct ring_key *key)
{
	if (key->group == NULL)
		return;
	const struct position at = position_of(key);

	adjust_key_counts(group_of(key), key, -1);
	if (belongs_in_waiting_set(key))
		free(treap_remove(&group_of(key)->line, &at,
				  compare_positions));
}

void key_group_join(struct machine *k, struct ring_key *key)
{
	if (key->group == NULL)
		return;
	struct key_group *g = group_of(key);

	adjust_key_counts(g, key, 1);
	if (belongs_in_waiting_set(key)) {
		const struct position at = position_of(key);
		struct waiting_entry *s = xmalloc(sizeof(*s));

		s->key = key;
		treap_insert(&g->line, &s->node, &at, compare_positions);
	}
	refresh_group(k, queue_of(k, key), g);
}

void key_group_count_start(struct machine *k, const struct ring_key *key)
{
	struct queue *q = queue_of(k, key);

	if (key->group != NULL)
		set_last_start_and_rate(
			k, q, group_of(key), key->token,
			pace_take(pace_of(q, RING_POLICY_GROUP_RATE),
				  group_of(key)->busy_us, k->now_ms));
	else if (q->groups.by_name != NULL)
		q->groups.turn = key->token;
}

bool key_group_keeps_order(const struct machine *k, const struct ring_key *key)
{
	return key->group != NULL && has_ordered_groups(queue_of(k, key));
}

/* Return why the group of a ready key keeps it from starting, if it does. */
enum ring_hold machine_hold(const struct machine *k, const struct ring_key *key,
			    const struct ring_key **ahead)
{
	if (key->group == NULL || key->state != RING_OFFERED || key->submitting)
		return RING_HOLD_NONE;
	const struct queue *q = queue_of(k, key);
	const struct key_group *g = group_of(key);

	if (has_ordered_groups(q)) {
		const struct ring_key *first =
			first_key_up_to_priority(g, false, key->priority);

		*ahead = backoff_key_ahead(g, first);
		if (*ahead == NULL)
			*ahead = first;
		if (*ahead != key)
			return RING_HOLD_ORDER;
	}
	if (is_at_group_limit(q, g))
		return RING_HOLD_LIMIT;
	return g->is_pausing ? RING_HOLD_RATE : RING_HOLD_NONE;
}

/* ---- A queue ---- */

/* Return whether key, the first ungrouped key, starts before the next key of
 * g. */
static bool ungrouped_goes_first(const struct queue *q,
				 const struct ring_key *key,
				 const struct key_group *g)
{
	if (key->priority != g->priority)
		return key->priority > g->priority;
	return most(key->place, q->groups.turn) <= g->rank;
}

struct ring_key *groups_next(const struct machine *k, const struct queue *q)
{
	struct ring_key *key = order_first(k, &q->stages[STAGE_READY]);
	const struct key_group *g = group_at(q, GROUPS_OPEN, 0);

	return g == NULL || (key != NULL && ungrouped_goes_first(q, key, g))
		       ? key
		       : next_startable_key(q, g);
}

/* List the ids of the keys that start next, at most one of each group. */
size_t groups_window(const struct machine *k, const struct queue *q,
		     uint64_t out[RING_WINDOW])
{
	struct key_group *groups[RING_WINDOW];
	uint64_t ungrouped[RING_WINDOW];
	size_t n_groups =
		list_first_groups(q, GROUPS_OPEN, groups, RING_WINDOW);
	size_t n_ungrouped =
		order_turns(k, &q->stages[STAGE_READY], ungrouped, RING_WINDOW);
	size_t i = 0, j = 0;

	while (i + j < RING_WINDOW && i < n_ungrouped && j < n_groups) {
		const struct ring_key *key = machine_find_id(k, ungrouped[i]);

		if (i == 0 ? ungrouped_goes_first(q, key, groups[j])
			   : key->priority > groups[j]->priority) {
			out[i++ + j] = key->id;
		} else {
			out[i + j] = next_startable_key(q, groups[j])->id;
			j++;
		}
	}
	for (; i + j < RING_WINDOW && i < n_ungrouped; i++)
		out[i + j] = ungrouped[i];
	for (; i + j < RING_WINDOW && j < n_groups; j++)
		out[i + j] = next_startable_key(q, groups[j])->id;
	return i + j;
}

uint64_t groups_due_ms(const struct queue *q)
{
	const struct key_group *g = group_at(q, GROUPS_KEPT, 0);

	return g != NULL ? rate_limit_due_ms(pace_of(q, RING_POLICY_GROUP_RATE),
					     g)
			 : UINT64_MAX;
}

void groups_wake(struct machine *k, struct queue *q, size_t most)
{
	for (; most > 0 && groups_due_ms(q) <= k->now_ms; most--) {
		struct key_group *g = group_at(q, GROUPS_KEPT, 0);

		set_last_start_and_rate(k, q, g, g->turn, g->busy_us);
		refresh_group(k, q, g);
	}
}

/* Apply a changed group limit or rate. The rate affects the groups with stored
 * state, whose heap is rebuilt because its order depends on the rate. The limit
 * affects the groups with several unfinished keys. Those need not have state,
 * because a key can join a group after it has started. */
void groups_on_policy(struct machine *k, struct queue *q)
{
	struct pace pace = pace_of(q, RING_POLICY_GROUP_RATE);
	struct heap kept = q->groups.heaps[GROUPS_KEPT];

	q->groups.heaps[GROUPS_KEPT] = (struct heap){0};
	for (uint32_t i = 0; i < kept.n; i++) {
		struct key_group *g = ((struct key_group **)kept.items)[i];

		g->at[GROUPS_KEPT] = NOT_IN_HEAP;
		set_last_start_and_rate(
			k, q, g, g->turn,
			pace_clamp(pace, g->busy_us, k->now_ms));
		refresh_group(k, q, g);
	}
	heap_finish(&kept);
	/* No group changes its size here, so this heap keeps its order. */
	for (uint32_t i = 0; i < q->groups.heaps[GROUPS_LARGE].n; i++)
		refresh_group(k, q, group_at(q, GROUPS_LARGE, i));
}

size_t machine_groups(const struct machine *k, uint32_t queue,
		      struct ring_group out[RING_GROUPS_LISTED])
{
	const struct queue *q = queue_at(k, queue);
	struct key_group *groups[RING_GROUPS_LISTED];
	size_t n = q != NULL ? list_first_groups(q, GROUPS_LARGE, groups,
						 RING_GROUPS_LISTED)
			     : 0;

	for (size_t i = 0; i < n; i++)
		out[i] = (struct ring_group){groups[i]->name,
					     groups[i]->n_unfinished,
					     groups[i]->n_running};
	return n;
}

/* ---- Snapshot encoding ---- */

void groups_put(struct buf *b, const struct machine *k)
{
	for (size_t i = 0; i < k->n_queues; i++) {
		const struct queue *q = k->queues[i];

		for (uint32_t j = 0; j < q->groups.heaps[GROUPS_KEPT].n; j++)
			encode_group_state(b, q, group_at(q, GROUPS_KEPT, j));
	}
}

bool groups_get(struct bytes_in in, struct machine *k)
{
	while (bytes_left(&in) >= STATE_BYTES) {
		struct queue *q = queue_at(k, bytes_u32(&in));
		struct state s = {.turn = bytes_u64(&in)};

		s.busy_us = bytes_u64(&in);
		s.is_pausing = bytes_u8(&in) != 0;
		size_t len = bytes_u8(&in);
		const void *name = bytes_take(&in, len);

		if (in.bad || q == NULL || q == &k->top || len == 0 ||
		    !key_group_name_fits(name, len) ||
		    (s.busy_us == 0 && (s.turn == 0 || s.is_pausing)))
			return false;
		set_state(k, q, intern_group(k, q, key_group_draft(name, len)),
			  s);
	}
	return bytes_left(&in) == 0;
}

void key_group_on_load(struct machine *k, struct ring_key *key)
{
	if (key->group == NULL)
		return;
	attach_to_group(k, key, group_of(key));
	key_group_join(k, key);
}
