/* SPDX-License-Identifier: MIT */
#include "fs/output/pins.h"

#include <utlist.h>

#include "gossip/base/share.h"
#include "gossip/base/util.h"

/* Below this capacity, output waits instead of being dropped under rule 4 of
 * pins.h, because the cause is a full disk. */
#define CAPACITY_MIN_BYTES (1u << 20)

struct pin {
	struct output_name name;
	struct pin_queue *queue;
	uint64_t n_bytes;
	uint64_t blocked_ms; /* when its appends began to wait, or 0 */
	bool has_ended, is_dropped[OUTPUT_N_STREAMS];
	struct pin *prev, *next; /* in queue->running, until it has ended */
	UT_hash_handle hh;
};

/* A queue that has pins. */
struct pin_queue {
	uint32_t id, payer;
	size_t n_pins;
	uint64_t n_bytes, n_ended_bytes;
	struct pin *running;
	struct pin_queue *next;
};

/* ---- Counting ---- */

static struct pin *find_pin(const struct pins *all, uint64_t id)
{
	struct pin *p = NULL;

	HASH_FIND(hh, all->by_id, &id, sizeof(id), p);
	return p;
}

static struct pin_queue *find_queue(const struct pins *all, uint32_t id)
{
	struct pin_queue *q;

	LL_SEARCH_SCALAR(all->queues, q, id, id);
	return q;
}

static struct pin *create_pin(struct pins *all, uint32_t queue,
			      const struct output_append *a)
{
	struct pin *p = xcalloc(1, sizeof(*p));
	struct pin_queue *q = find_queue(all, queue);

	if (q == NULL) {
		q = xcalloc(1, sizeof(*q));
		q->id = queue;
		q->payer = a->payer;
		LL_PREPEND(all->queues, q);
	}
	q->n_pins++;
	p->name = a->name;
	p->queue = q;
	DL_APPEND(q->running, p);
	HASH_ADD(hh, all->by_id, name.id, sizeof(p->name.id), p);
	return p;
}

static void mark_ended(struct pin *p)
{
	if (p->has_ended)
		return;
	p->has_ended = true;
	p->queue->n_ended_bytes += p->n_bytes;
	DL_DELETE(p->queue->running, p);
}

static void add_bytes(struct pins *all, struct pin *p, uint64_t n)
{
	p->n_bytes += n;
	p->queue->n_bytes += n;
	p->queue->n_ended_bytes += p->has_ended ? n : 0;
	all->n_bytes += n;
}

static void destroy_pin(struct pins *all, struct pin *p)
{
	struct pin_queue *q = p->queue;

	mark_ended(p);
	assert(q->n_ended_bytes >= p->n_bytes && all->n_bytes >= q->n_bytes);
	q->n_ended_bytes -= p->n_bytes;
	q->n_bytes -= p->n_bytes;
	all->n_bytes -= p->n_bytes;
	HASH_DEL(all->by_id, p);
	free(p);
	if (--q->n_pins > 0)
		return;
	LL_DELETE(all->queues, q);
	free(q);
}

/* A key has only one pin, so the first append of a new command releases the pin
 * of the previous command. */
static struct pin *find_or_create_pin(struct pins *all, uint32_t queue,
				      const struct output_append *a)
{
	struct pin *p = find_pin(all, a->name.id);

	if (p != NULL && a->flags & OUTPUT_FIRST &&
	    (p->n_bytes > 0 || p->has_ended)) {
		pins_release(all, p->name, all->released_ms);
		p = NULL;
	}
	return p != NULL ? p : create_pin(all, queue, a);
}

/* Return the size limit of a stored stderr. Unlike stdout, stderr is not part of
 * a batch's result, so pinning does not lift the limit. */
static uint64_t stderr_max(const struct pins *all)
{
	return all->limit_bytes / OUTPUT_HEAD_SHARE + OUTPUT_TAIL_BYTES;
}

static uint64_t bytes_to_pin(const struct pins *all, const struct pin *p,
			     const struct output_append *a)
{
	bool replaces_tail = a->stream == OUTPUT_STDERR &&
			     a->sizes[OUTPUT_STDERR] > stderr_max(all);

	return p->is_dropped[a->stream] || replaces_tail ? 0 : a->len;
}

/* ---- The rules ---- */

static uint64_t budget_of(const struct pins *all, const struct pin_queue *q)
{
	uint64_t capacity = all->capacity_bytes, quota = share_max(capacity);
	uint64_t budget = capacity - least(capacity, all->n_bytes - q->n_bytes);

	if (q->payer == SHARE_NO_PAYER)
		return budget;
	for (const struct pin_queue *o = all->queues; o != NULL; o = o->next)
		if (o != q && o->payer == q->payer)
			quota -= least(quota, o->n_bytes);
	return least(budget, quota);
}

static const struct pin *largest_running(const struct pin_queue *q)
{
	const struct pin *largest = q->running;

	for (const struct pin *p = q->running; p != NULL; p = p->next)
		if (p->n_bytes > largest->n_bytes)
			largest = p;
	return largest;
}

/* Return whether nothing in p's queue can free space before p has ended. */
static bool must_end_first(const struct pin *p)
{
	return p->queue->n_ended_bytes == 0 && p == largest_running(p->queue);
}

/* Return whether p may grow by n bytes now (rules 2 and 3 of pins.h). */
static bool fits_budget(const struct pins *all, const struct pin *p, uint64_t n)
{
	const struct pin_queue *q = p->queue;
	uint64_t budget = budget_of(all, q), total = q->n_bytes + n;

	/* A short output may exceed the budget, because rule 1 limits the number
	 * of such outputs. */
	if (p->n_bytes + n <= OUTPUT_PIECE_BYTES)
		return all->free_bytes >= 2 * RING_DISK_FULL_BYTES;
	if (total <= budget / 2)
		return true;
	if (total > budget / 4 * 3)
		return total <= budget && must_end_first(p);
	const struct pin *largest = largest_running(q);

	return largest == NULL || p == largest ||
	       total - q->n_ended_bytes - largest->n_bytes <= budget / 2;
}

/* Return whether to drop n more bytes of p instead of waiting for space (rule 4
 * of pins.h). */
static bool can_never_fit(const struct pins *all, const struct pin *p,
			  uint64_t n, uint64_t now_ms)
{
	if (p->n_bytes + n > all->limit_bytes)
		return true;
	return must_end_first(p) && !pins_is_disk_low(all) &&
	       all->capacity_bytes >= CAPACITY_MIN_BYTES &&
	       now_ms >= p->blocked_ms + PINS_PATIENCE_MS &&
	       now_ms >= all->released_ms + PINS_PATIENCE_MS;
}

/* ---- For the driver ---- */

void pins_finish(struct pins *all)
{
	while (all->by_id != NULL)
		destroy_pin(all, all->by_id);
}

size_t pins_count(const struct pins *all)
{
	return HASH_COUNT(all->by_id);
}

bool pins_has(const struct pins *all, struct output_name name)
{
	const struct pin *p = find_pin(all, name.id);

	return p != NULL && p->name.attempt == name.attempt;
}

bool pins_admit(struct pins *all, uint32_t queue, const struct output_append *a,
		uint64_t now_ms)
{
	struct pin *p = find_or_create_pin(all, queue, a);
	uint64_t n = bytes_to_pin(all, p, a);

	if (n == 0 || fits_budget(all, p, n))
		return true;
	if (p->blocked_ms == 0 || pins_is_disk_low(all))
		p->blocked_ms = now_ms;
	p->is_dropped[a->stream] = can_never_fit(all, p, n, now_ms);
	return p->is_dropped[a->stream];
}

void pins_add(struct pins *all, uint32_t queue, struct output_append *a)
{
	struct pin *p = find_or_create_pin(all, queue, a);

	p->name.attempt = a->name.attempt;
	p->blocked_ms = 0;
	add_bytes(all, p, bytes_to_pin(all, p, a));
	if (a->flags & OUTPUT_LAST)
		mark_ended(p);
	a->flags |= OUTPUT_PIN;
	if (p->is_dropped[OUTPUT_STDOUT])
		a->flags |= OUTPUT_TOO_LARGE;
	if (p->is_dropped[a->stream])
		a->len = 0;
}

void pins_restore(struct pins *all, uint32_t queue,
		  const struct output_append *a)
{
	add_bytes(all, find_or_create_pin(all, queue, a),
		  a->sizes[OUTPUT_STDOUT] +
			  least(a->sizes[OUTPUT_STDERR], stderr_max(all)));
}

void pins_release(struct pins *all, struct output_name name, uint64_t now_ms)
{
	struct pin *p = find_pin(all, name.id);

	if (p == NULL || p->name.attempt != name.attempt)
		return;
	all->released_ms = now_ms;
	destroy_pin(all, p);
	all->on_release(all->data, name);
}

void pins_review(struct pins *all,
		 enum pin_state (*state_of)(const void *data,
					    struct output_name name),
		 const void *data, uint64_t now_ms)
{
	for (struct pin *p = all->by_id, *next = NULL; p != NULL; p = next) {
		enum pin_state state = state_of(data, p->name);

		next = p->hh.next;
		if (state == PIN_ENDED)
			mark_ended(p);
		else if (state == PIN_OBSOLETE)
			pins_release(all, p->name, now_ms);
	}
}

bool pins_is_disk_low(const struct pins *all)
{
	return all->free_bytes < RING_DISK_LOW_BYTES;
}

bool pins_is_paused(const struct pins *all, uint32_t queue)
{
	const struct pin_queue *q = find_queue(all, queue);

	return q != NULL && q->n_bytes > budget_of(all, q) / 2;
}

bool pins_is_crowded(const struct pins *all, uint32_t queue)
{
	const struct pin_queue *own = find_queue(all, queue);

	if (own != NULL && own->payer != SHARE_NO_PAYER &&
	    budget_of(all, own) == share_max(all->capacity_bytes))
		return false;
	for (const struct pin_queue *q = all->queues; q != NULL; q = q->next)
		if (q->id != queue && q->n_ended_bytes > 0)
			return true;
	return false;
}

bool pins_is_blocked(const struct pins *all, uint64_t id)
{
	const struct pin *p = find_pin(all, id);

	return p != NULL && p->blocked_ms != 0;
}
