/* SPDX-License-Identifier: MIT */
/* Links keys to their dependencies, and tracks the state of a dependency that
 * each key has last seen, which may be outdated.
 *
 * When a dependency changes, its waiters are notified at the end of the log
 * entry. A notification only updates counters, and may move the key between two
 * lists. schedule.c then updates the keys whose dependencies are met or have
 * failed. Both steps are incremental, notification only from level 4 on. The
 * oldest keys are notified first, so one record describes what all waiters have
 * seen:
 *
 *   round    queue u32 | id u64 | wait u8 | old u8 | new u8 | last u64
 *
 * A key that no longer exists looks as if it had succeeded. So a discarded or
 * skipped key is stored as a failure until no linked key is left. A
 * cancellation is stored likewise, until all blocked keys are parked or it is
 * undone:
 *
 *   failure  queue u32 | id u64 | cause u64 | loss u8 | [n_public u8] | why */
#include "ring/machine/queue/depend_impl.h"

#include <assert.h>
#include <string.h>
#include <utlist.h>

#include "gossip/base/util.h"

/* The state of a dependency as last reported to a waiting key. */
enum {
	SEEN_OPEN = 1,
	SEEN_FAILED = 2,
	N_SEEN_STATES = 4
};

struct waiter {
	uint64_t id;
	struct edge *edge;
};

static bool is_before(struct target a, struct target b)
{
	return a.queue != b.queue ? a.queue < b.queue : a.id < b.id;
}

static uint64_t oldest_of(const struct ids *ids_by_age)
{
	return ids_by_age->n > 0 ? ids_by_age->at[0] : UINT64_MAX;
}

struct frontiers depend_frontiers(const struct queue *q)
{
	if (q == NULL)
		return (struct frontiers){{UINT64_MAX, UINT64_MAX}};
	return (struct frontiers){
		{oldest_of(&q->all), oldest_of(&q->stages[STAGE_CANCELLED])}};
}

/* ---- Notifying waiters ---- */

static bool is_older(const void *a, const void *b, const void *data)
{
	(void)data;
	return ((const struct waiter *)a)->id < ((const struct waiter *)b)->id;
}

static void store_heap_index(const void *waiter, uint32_t at, const void *data)
{
	(void)data;
	((const struct waiter *)waiter)->edge->at = at;
}

static const struct heap_order oldest_first = {sizeof(struct waiter), is_older,
					       store_heap_index, NULL};

static enum wait wait_kind_of(const struct waiters *w)
{
	return (enum wait)(w - w->of->waiters);
}

static uint8_t actual_state(const struct waiters *w)
{
	return (w->of->is_open[wait_kind_of(w)] ? SEEN_OPEN : 0) |
	       (has_failed(w->of, wait_kind_of(w)) ? SEEN_FAILED : 0);
}

static bool needs_notification(const struct waiters *w)
{
	return w->pending.n > 0 ||
	       (w->notified.n > 0 && w->new_state != actual_state(w));
}

static bool is_notified(const struct waiters *w, const struct ring_key *key)
{
	return w->pending.n == 0 || key->id <= w->last;
}

static void count_seen_state(struct after *a, unsigned seen, int n)
{
	a->n_open += seen & SEEN_OPEN ? (uint32_t)n : 0;
	a->n_failed += seen & SEEN_FAILED ? (uint32_t)n : 0;
}

/* Keep the waiters of d in k->rounds exactly while they need notification. Call
 * this after changing d or its waiters. */
static void update_round_list(struct machine *k, struct dependency *d)
{
	for (struct waiters *w = d->waiters; w < d->waiters + N_WAITS; w++) {
		if (needs_notification(w) && w->prev == NULL) {
			DL_APPEND(k->rounds, w);
		} else if (!needs_notification(w) && w->prev != NULL) {
			/* NOLINTNEXTLINE(clang-analyzer-core.*): w is listed */
			DL_DELETE(k->rounds, w);
			w->prev = NULL;
		}
	}
}

static void begin_notification_round(struct waiters *w, uint8_t new_state)
{
	assert(w->pending.n == 0);
	heap_finish(&w->pending);
	w->pending = w->notified;
	w->notified = (struct heap){0};
	w->old_state = w->new_state;
	w->new_state = new_state;
	w->last = 0;
}

static void notify_oldest(struct machine *k, struct waiters *w)
{
	struct waiter first;

	heap_pop(&w->pending, &oldest_first, &first);
	heap_push(&w->notified, &oldest_first, &first);
	w->last = first.id;
	struct after *a = key_after(first.edge->key);
	bool was_decided = after_is_decided(a);

	count_seen_state(a, w->old_state, -1);
	count_seen_state(a, w->new_state, 1);
	if (after_is_decided(a) != was_decided)
		index_restage(k, first.edge->key);
}

static uint64_t first_pending_id(const struct waiters *w)
{
	return ((const struct waiter *)heap_first(&w->pending))->id;
}

/* Notify all waiters with ids up to id. One key appears several times if it has
 * named the same dependency repeatedly. */
static void notify_up_to(struct machine *k, struct waiters *w, uint64_t id)
{
	while (w->pending.n > 0 && first_pending_id(w) <= id)
		notify_oldest(k, w);
}

static void notify_some(struct machine *k, struct waiters *w, size_t most)
{
	for (; most > 0 && needs_notification(w); most--) {
		if (w->pending.n == 0)
			begin_notification_round(w, actual_state(w));
		notify_up_to(k, w, first_pending_id(w));
	}
}

/* Notify about `most` waiting keys. Each changed dependency gets an equal part
 * of that limit, so their order does not matter, and one with many waiters does
 * not delay the others. */
void waiters_notify(struct machine *k, size_t most)
{
	struct waiters *w, *next;
	size_t n;

	DL_COUNT(k->rounds, w, n);
	DL_FOREACH_SAFE(k->rounds, w, next)
	{
		notify_some(k, w, most / n + (most < n));
		if (needs_notification(w))
			continue;
		DL_DELETE(k->rounds, w);
		w->prev = NULL;
	}
}

/* ---- The dependencies that have linked keys ---- */

struct dependency *barrier_at(const struct machine *k, size_t i)
{
	assert(i < k->n_barriers);
	return k->barriers[i < k->barrier_gap
				   ? i
				   : i + k->cap_barriers - k->n_barriers];
}

/* The barriers are in a gap buffer. Each key of a queue can have its own
 * barrier, so one log entry may remove thousands of adjacent barriers. */
static void move_gap(struct machine *k, size_t to)
{
	size_t size = k->cap_barriers - k->n_barriers, from = k->barrier_gap;

	assert(to <= k->n_barriers);
	if (to < from)
		memmove((void *)&k->barriers[to + size],
			(void *)&k->barriers[to],
			(from - to) * sizeof(struct dependency *));
	else if (to > from)
		memmove((void *)&k->barriers[from],
			(void *)&k->barriers[from + size],
			(to - from) * sizeof(struct dependency *));
	k->barrier_gap = to;
}

static bool is_barrier_before(const void *k, size_t i, const void *t)
{
	return is_before(barrier_at(k, i)->target, *(const struct target *)t);
}

size_t barrier_rank(const struct machine *k, struct target t)
{
	return lower_bound(k->n_barriers, is_barrier_before, k, &t);
}

struct dependency *dependency_find(const struct machine *k, struct target t)
{
	struct dependency *d;

	if (!is_barrier(t)) {
		HASH_FIND(hh, k->awaited, &t.id, sizeof(t.id), d);
		return d;
	}
	size_t at = barrier_rank(k, t);

	return at < k->n_barriers && !is_before(t, barrier_at(k, at)->target)
		       ? barrier_at(k, at)
		       : NULL;
}

struct dependency *dependency_create(struct machine *k, struct target t)
{
	struct dependency *d = xcalloc(1, sizeof(*d));

	d->target = t;
	for (enum wait wait = 0; wait < N_WAITS; wait++)
		d->waiters[wait].of = d;
	if (!is_barrier(t)) {
		HASH_ADD(hh, k->awaited, target.id, sizeof(t.id), d);
		return d;
	}
	size_t at = barrier_rank(k, t);

	if (k->n_barriers == k->cap_barriers)
		/* The array grows at its end, so the gap will be there. */
		k->barrier_gap = k->n_barriers;
	k->barriers = xgrown((void *)k->barriers, k->n_barriers,
			     &k->cap_barriers, sizeof(struct dependency *));
	move_gap(k, at);
	k->barriers[k->barrier_gap++] = d;
	k->n_barriers++;
	return d;
}

/* Keep d in k->stalled exactly while it is cancelled and blocks a key. */
static void update_stalled_list(struct machine *k, struct dependency *d)
{
	bool is_stalled =
		d->is_open[WAIT_RETRY] && has_waiters(d, WAIT_SUCCESS);

	if (is_stalled && d->prev_stalled == NULL) {
		DL_APPEND2(k->stalled, d, prev_stalled, next_stalled);
	} else if (!is_stalled && d->prev_stalled != NULL) {
		DL_DELETE2(k->stalled, d, prev_stalled, next_stalled);
		d->prev_stalled = NULL;
	}
}

static void drop_failure(struct machine *k, struct dependency *d)
{
	if (d->why == NULL)
		return;
	text_replace(&d->why, NULL, 0);
	DL_DELETE(k->failed, d);
	k->n_failures--;
}

static void destroy_dependency(struct machine *k, struct dependency *d)
{
	if (is_barrier(d->target)) {
		move_gap(k, barrier_rank(k, d->target));
		k->n_barriers--;
	} else {
		assert(k->awaited != NULL);
		HASH_DEL(k->awaited, d);
	}
	for (enum wait wait = 0; wait < N_WAITS; wait++) {
		heap_finish(&d->waiters[wait].notified);
		heap_finish(&d->waiters[wait].pending);
	}
	update_round_list(k, d);
	update_stalled_list(k, d);
	drop_failure(k, d);
	free(d);
}

static void clear_cancellation(struct machine *k, struct dependency *d)
{
	if (d->why == NULL || d->loss != LOSS_CANCELLED)
		return;
	drop_failure(k, d);
	k->last_failed[LOSS_CANCELLED] = (struct target){0};
	update_round_list(k, d);
}

void dependencies_finish(struct machine *k)
{
	struct dependency *d, *next;

	HASH_ITER (hh, k->awaited, d, next)
		destroy_dependency(k, d);
	while (k->n_barriers > 0)
		destroy_dependency(k, barrier_at(k, k->n_barriers - 1));
	free((void *)k->barriers);
	free(k->loaded_failures.base);
	free(k->loaded_rounds.base);
}

void dependency_set_open(struct machine *k, struct dependency *d,
			 enum wait wait, bool on)
{
	if (d->is_open[wait] == on)
		return;
	d->is_open[wait] = on;
	update_stalled_list(k, d);
	if (wait == WAIT_RETRY && !on)
		clear_cancellation(k, d);
	update_round_list(k, d);
}

/* Record the failure f in d. If d has already failed, keep the more severe
 * failure or, in a tie, that of the older key. So the result does not depend on
 * the order of calls, which may differ between replicas. */
void dependency_fail(struct machine *k, struct dependency *d,
		     const struct failure *f)
{
	if (f->loss == LOSS_CANCELLED && !has_waiters(d, WAIT_SUCCESS))
		return;
	if (d->why != NULL &&
	    (d->loss != f->loss ? d->loss > f->loss : d->cause <= f->cause))
		return;
	if (d->why == NULL)
		DL_APPEND(k->failed, d);
	k->n_failures += d->why == NULL;
	text_replace(&d->why, f->why, f->len);
	d->cause = f->cause;
	d->loss = f->loss;
	d->n_public = f->n_public;
	update_round_list(k, d);
}

void waiters_add(struct machine *k, struct edge *e, enum wait wait)
{
	const struct ring_key *key = e->key;
	struct waiters *w = &e->on->waiters[wait];

	if (is_barrier(e->target) && !has_waiters(e->on, wait))
		memset(k->last_failed, 0, sizeof(k->last_failed));
	if (!has_waiters(e->on, wait))
		w->new_state = actual_state(w);
	count_seen_state(key_after(key),
			 is_notified(w, key) ? w->new_state : w->old_state, 1);
	heap_push(is_notified(w, key) ? &w->notified : &w->pending,
		  &oldest_first, &(struct waiter){key->id, e});
	update_stalled_list(k, e->on);
}

void waiters_remove(struct machine *k, struct edge *e, enum wait wait)
{
	struct waiters *w = &e->on->waiters[wait];

	heap_remove(is_notified(w, e->key) ? &w->notified : &w->pending,
		    &oldest_first, e->at);
	update_round_list(k, e->on);
	update_stalled_list(k, e->on);
	if (has_waiters(e->on, WAIT_SUCCESS))
		return;
	if (has_waiters(e->on, WAIT_RETRY))
		clear_cancellation(k, e->on);
	else
		destroy_dependency(k, e->on);
}

const struct ring_key *waiters_at(const struct waiters *w, uint32_t i)
{
	const struct waiter *notified = w->notified.items;
	const struct waiter *pending = w->pending.items;

	if (i < w->notified.n)
		return notified[i].edge->key;
	i -= w->notified.n;
	return i < w->pending.n ? pending[i].edge->key : NULL;
}

/* ---- Snapshot encoding ---- */

static int by_target(const void *a, const void *b)
{
	struct target of_a = (*(const struct dependency *const *)a)->target;
	struct target of_b = (*(const struct dependency *const *)b)->target;

	return is_before(of_b, of_a) - is_before(of_a, of_b);
}

void depend_put(struct buf *b, const struct machine *k)
{
	const size_t size = sizeof(struct dependency *);
	const struct dependency **failed =
		(const struct dependency **)xcalloc(k->n_failures + 1, size);
	size_t n = 0;

	for (const struct dependency *d = k->failed; d != NULL; d = d->next)
		failed[n++] = d;
	assert(n == k->n_failures);
	qsort((void *)failed, n, size, by_target);
	for (size_t i = 0; i < n; i++) {
		buf_u32(b, failed[i]->target.queue);
		buf_u64(b, failed[i]->target.id);
		buf_u64(b, failed[i]->cause);
		failure_put_kind(b, failed[i]->loss, failed[i]->n_public);
		buf_string(b, failed[i]->why);
	}
	free((void *)failed);
}

static int by_target_and_wait_kind(const void *a, const void *b)
{
	const struct waiters *x = *(const struct waiters *const *)a;
	const struct waiters *y = *(const struct waiters *const *)b;

	if (x->of != y->of)
		return by_target((const void *)&x->of, (const void *)&y->of);
	return (int)wait_kind_of(x) - (int)wait_kind_of(y);
}

void depend_put_rounds(struct buf *b, const struct machine *k)
{
	const size_t size = sizeof(struct waiters *);
	const struct waiters *w;
	size_t n;

	DL_COUNT(k->rounds, w, n);
	const struct waiters **all =
		(const struct waiters **)xcalloc(n + 1, size);

	n = 0;
	DL_FOREACH(k->rounds, w)
	all[n++] = w;
	qsort((void *)all, n, size, by_target_and_wait_kind);
	for (size_t i = 0; i < n; i++) {
		w = all[i];
		buf_u32(b, w->of->target.queue);
		buf_u64(b, w->of->target.id);
		buf_u8(b, (uint8_t)wait_kind_of(w));
		buf_u8(b, w->pending.n > 0 ? w->old_state : w->new_state);
		buf_u8(b, w->new_state);
		buf_u64(b, w->pending.n > 0 ? w->last : UINT64_MAX);
	}
	free((void *)all);
}

/* Freshly loaded keys see the current state of their dependencies. Replay the
 * stored rounds to restore the state that each key had seen when it was
 * saved. */
static bool load_rounds(struct machine *k)
{
	struct bytes_in in =
		bytes_in_of(k->loaded_rounds.base, k->loaded_rounds.len);

	while (bytes_left(&in) > 0) {
		struct target t = {.queue = bytes_u32(&in)};

		t.id = bytes_u64(&in);
		unsigned wait = bytes_u8(&in);
		uint8_t old_state = bytes_u8(&in);
		uint8_t new_state = bytes_u8(&in);
		uint64_t last = bytes_u64(&in);
		struct dependency *d = dependency_find(k, t);

		if (in.bad || d == NULL || wait >= N_WAITS ||
		    old_state >= N_SEEN_STATES || new_state >= N_SEEN_STATES ||
		    needs_notification(&d->waiters[wait]))
			return false;
		struct waiters *w = &d->waiters[wait];

		begin_notification_round(w, old_state);
		notify_up_to(k, w, UINT64_MAX);
		begin_notification_round(w, new_state);
		notify_up_to(k, w, last);
		w->last = last;
		update_round_list(k, d);
	}
	return true;
}

bool waiters_load(struct machine *k)
{
	struct bytes_in in =
		bytes_in_of(k->loaded_failures.base, k->loaded_failures.len);

	while (bytes_left(&in) > 0) {
		struct target t = {.queue = bytes_u32(&in)};

		t.id = bytes_u64(&in);
		uint64_t cause = bytes_u64(&in);
		uint8_t n_public = 0;
		unsigned loss = failure_get_kind(&in, &n_public);
		struct bytes_in why = bytes_chunk(&in);
		struct dependency *d = dependency_find(k, t);
		size_t len = bytes_left(&why);

		if (d == NULL || loss >= N_LOSSES || len == 0 ||
		    len > RING_ERROR_MAX || n_public > len)
			return false;
		dependency_fail(k, d,
				&(struct failure){(const char *)why.at, len,
						  cause, (enum loss)loss,
						  n_public});
	}
	waiters_notify(k, SIZE_MAX);
	return !in.bad && load_rounds(k);
}
