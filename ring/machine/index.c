/* SPDX-License-Identifier: MIT */
/* The lists that keys stand in. A key knows its place in each list, so that it
 * can leave the list by a swap with the last key. */
#include "ring/machine/machine_impl.h"

#include <assert.h>
#include <stdlib.h>

/* A life that unfinished keys depend on. */
struct pin {
	uint64_t id;
	uint64_t n;
	UT_hash_handle hh;
};

static const enum order stage_orders[N_STAGES] = {
	[STAGE_READY] = ORDER_TURN,	[STAGE_TIMED] = ORDER_AT,
	[STAGE_BACKOFF] = ORDER_SINCE,	[STAGE_UNBLOCKED] = ORDER_ID,
	[STAGE_DONE] = ORDER_SINCE,	[STAGE_OFFERED] = ORDER_SINCE,
	[STAGE_NO_SPACE] = ORDER_SINCE, [STAGE_OPEN] = ORDER_SINCE,
};

static void list_add(struct machine *k, struct list list, struct ring_key *key)
{
	if (list.ids == NULL)
		return;
	slot_of(key)->pos[list.kind] = list.ids->n;
	ids_push(list.ids, key->id);
	order_settle(k, list, key);
}

static void list_remove(struct machine *k, struct list list,
			struct ring_key *key)
{
	struct ids *ids = list.ids;
	uint32_t pos = slot_of(key)->pos[list.kind];

	if (ids == NULL)
		return;
	assert(pos < ids->n && ids->at[pos] == key->id);
	if (pos != --ids->n) {
		struct ring_key *last = machine_find_id(k, ids->at[ids->n]);

		ids->at[pos] = last->id;
		slot_of(last)->pos[list.kind] = pos;
		order_settle(k, list, last);
	}
	ids_shrink(ids);
}

static enum stage offer_stage(const struct ring_key *key)
{
	if (key->queue == RING_TOP)
		return key->holder == RING_NONE ? STAGE_OPEN : STAGE_OFFERED;
	if (key->submitting)
		return STAGE_OPEN;
	return ring_key_is_once(key) ? STAGE_ONCE : STAGE_READY;
}

static enum stage delayed_stage(const struct ring_key *key)
{
	if (key->backoff_ms == 0)
		return STAGE_TIMED;
	return key_needs_space(key) && !key_is_restarting(key) ? STAGE_NO_SPACE
							       : STAGE_BACKOFF;
}

static enum stage parked_stage(const struct ring_key *key)
{
	if (key->flags & RING_FLAG_CANCELLED)
		return STAGE_CANCELLED;
	return key_is_suspended(key) && after_is_decided(key_after(key))
		       ? STAGE_RESUMING
		       : STAGE_PARKED;
}

static enum stage stage_of(const struct ring_key *key)
{
	const struct after *after = key_after(key);

	switch (key->state) {
	case RING_OFFERED:
		return offer_stage(key);
	case RING_DELAYED:
		return delayed_stage(key);
	case RING_BLOCKED:
		return after == NULL || after_is_decided(after)
			       ? STAGE_UNBLOCKED
			       : STAGE_BLOCKED;
	case RING_PARKED:
		return parked_stage(key);
	case RING_DONE:
		return STAGE_DONE;
	default:
		return key->queue == RING_TOP ? STAGE_HELD : STAGE_JOBS;
	}
}

static struct ids *stage_ids(struct machine *k, struct queue *q,
			     const struct machine_was *was)
{
	switch (was->stage) {
	case STAGE_HELD:
		return &node_at(k, was->holder)->held;
	case STAGE_OFFERED:
		return &node_at(k, was->holder)->offered;
	case STAGE_JOBS:
		return &node_at(k, was->holder)->jobs;
	case STAGE_READY:
		return was->is_grouped ? NULL : &q->stages[STAGE_READY];
	case STAGE_CANCELLED:
	case STAGE_RESUMING:
		return &q->stages[STAGE_PARKED];
	default:
		return &q->stages[was->stage];
	}
}

/* Get the list of this kind for key when it is as was describes it. */
static struct list list_of(struct machine *k, enum list_kind kind,
			   const struct ring_key *key,
			   const struct machine_was *was)
{
	struct queue *q = queue_of(k, key);
	struct list list = {.kind = kind};

	if (kind == LIST_ALL) {
		list.ids = was->state != RING_DONE ? &q->all : NULL;
		list.order = key->queue != RING_TOP ? ORDER_ID : ORDER_NONE;
	} else if (kind == LIST_STAGE) {
		list.ids = stage_ids(k, q, was);
		list.order = stage_orders[was->stage];
	} else if (was->submitting) {
		list.ids = &node_at(k, key->claimer)->submitting;
	} else if (was->account >= ACCOUNT_DETAILED) {
		list.ids =
			was->account == ACCOUNT_BARE ? &q->bare : &q->detailed;
		list.order = ORDER_SINCE;
	} else if (was->stage == STAGE_READY) {
		list.ids = &q->by_age;
		list.order = ORDER_PLACE;
	} else if (was->stage == STAGE_CANCELLED ||
		   was->stage == STAGE_RESUMING) {
		list.ids = &q->stages[was->stage];
		list.order = ORDER_ID;
	} else if (was->state == RING_RELEASING) {
		list.ids = q == &k->top ? &node_at(k, was->holder)->releasing
					: &q->releasing;
		list.order = ORDER_ASKED;
	}
	return list;
}

/* Describe key by the lists in which it stands now. */
static struct machine_was as_listed(const struct ring_key *key)
{
	return (struct machine_was){.is_restarting = key_is_restarting(key),
				    .is_grouped = key->group != NULL,
				    .is_taken = ring_key_is_taken(key),
				    .has_top_worker = key_has_top_worker(key),
				    .has_queue_worker =
					    key_has_queue_worker(key),
				    .is_failing = ring_key_is_failing(key),
				    .has_failed = key->attempts > 0,
				    .state = key->state,
				    .submitting = key->submitting,
				    .stage = slot_of(key)->stage,
				    .holder = key->holder,
				    .from = key->from,
				    .uid = memory_payer(key),
				    .has_payer = key->payer != 0,
				    .bytes = memory_of(key),
				    .reserve = memory_reserve_of(key),
				    .account = slot_of(key)->account};
}

static struct pin *find_pin(const struct machine *k, uint64_t id)
{
	struct pin *pin;

	HASH_FIND(hh, k->pins, &id, sizeof(id), pin);
	return pin;
}

static void classify(const struct machine *k, struct ring_key *key)
{
	slot_of(key)->stage = (uint8_t)stage_of(key);
	slot_of(key)->account = (uint8_t)memory_account_of(
		key, key->state == RING_DONE && find_pin(k, key->id) != NULL);
}

/* Bring the counts up to date: key has come to be as was describes it (n = 1),
 * or is so no longer (n = -1). */
static void count(struct machine *k, const struct ring_key *key,
		  const struct machine_was *was, int n)
{
	struct queue *q = queue_of(k, key);
	const struct ids *s = q->stages;
	struct node *node = node_at(k, was->holder);

	if (q == &k->top && was->state == RING_OFFERED)
		k->n_offered += (size_t)n;
	if (was->stage == STAGE_CANCELLED)
		k->n_cancelled += (size_t)n;
	if ((was->stage == STAGE_JOBS || was->is_taken) && n > 0)
		staffing_on_arrival(k, q);
	if (was->stage == STAGE_JOBS)
		q->pub.n_running += (uint32_t)n;
	if (was->is_taken)
		q->staffing.n_taken += (uint32_t)n;
	if ((was->stage == STAGE_JOBS || was->is_taken) && n < 0)
		staffing_on_leave(k, q, key);
	if (was->is_taken && n < 0)
		node->worked_us = k->wall_us;
	if (n > 0)
		outage_on_change(k, q, key);
	if (was->has_top_worker)
		node->pub.n_busy += (uint32_t)n;
	if (was->has_failed && was->holder != RING_NONE)
		node->n_failed += (uint32_t)n;
	if (was->is_restarting)
		q->pub.n_restarting += (uint32_t)n;
	if (was->is_failing)
		q->pub.n_failing += (uint32_t)n;
	if (was->holder != RING_NONE)
		node->pub.n_keys =
			node->held.n + node->offered.n + node->jobs.n;
	q->pub.n_keys = q->all.n;
	q->pub.n_waiting = q->by_age.n + s[STAGE_ONCE].n;
	q->pub.n_once = s[STAGE_ONCE].n;
	q->pub.n_retrying = s[STAGE_BACKOFF].n + s[STAGE_NO_SPACE].n;
	q->pub.n_delayed = s[STAGE_TIMED].n + q->pub.n_retrying;
	q->pub.n_blocked = s[STAGE_BLOCKED].n + s[STAGE_UNBLOCKED].n;
	q->pub.n_parked = s[STAGE_PARKED].n;
	q->pub.n_cancelled = s[STAGE_CANCELLED].n;
	q->pub.n_done = s[STAGE_DONE].n;
	queue_count_load(k, q, was, n);
	memory_count_in(k, q, was, n);
	queue_touch(k, q);
}

void index_name(struct machine *k, struct ring_key *key)
{
	table_insert(&k->by_id, key);
	table_insert(&k->by_name, key);
}

void index_list(struct machine *k, struct ring_key *key)
{
	classify(k, key);
	struct machine_was now = as_listed(key);

	for (enum list_kind kind = 0; kind < N_LISTS; kind++)
		list_add(k, list_of(k, kind, key, &now), key);
	count(k, key, &now, 1);
	index_pin_after(k, key, 1);
}

void index_remove(struct machine *k, struct ring_key *key)
{
	struct machine_was now = as_listed(key);

	for (enum list_kind kind = 0; kind < N_LISTS; kind++)
		list_remove(k, list_of(k, kind, key, &now), key);
	count(k, key, &now, -1);
	index_pin_after(k, key, -1);
	table_remove(&k->by_name, key);
	table_remove(&k->by_id, key);
}

void index_move(struct machine *k, struct ring_key *key,
		const struct machine_was *was)
{
	classify(k, key);
	struct machine_was now = as_listed(key);

	for (enum list_kind kind = 0; kind < N_LISTS; kind++) {
		struct list from = list_of(k, kind, key, was);
		struct list to = list_of(k, kind, key, &now);

		if (from.ids != to.ids) {
			list_remove(k, from, key);
			list_add(k, to, key);
		} else if (to.ids != NULL && kind != LIST_ALL) {
			order_settle(k, to, key);
		}
	}
	count(k, key, was, -1);
	count(k, key, &now, 1);
}

void index_restage(struct machine *k, struct ring_key *key)
{
	struct machine_was was = as_listed(key);

	index_move(k, key, &was);
}

/* ---- Pins ---- */

static void pin_life(struct machine *k, uint64_t id, int n)
{
	struct pin *pin = find_pin(k, id);

	assert(pin != NULL || n > 0);
	if (pin == NULL) {
		pin = xcalloc(1, sizeof(*pin));
		pin->id = id;
		HASH_ADD(hh, k->pins, id, sizeof(id), pin);
	}
	pin->n += (uint64_t)n;
	if (pin->n == 0) {
		HASH_DEL(k->pins, pin);
		free(pin);
	} else if (n < 0 || pin->n > 1) {
		return;
	}
	struct ring_key *key = machine_find_id(k, id);

	if (key != NULL && slot_of(key)->stage == STAGE_DONE)
		index_restage(k, key);
}

void index_pin_after(struct machine *k, const struct ring_key *key, int n)
{
	const struct after *a = key->state != RING_DONE ? key_after(key) : NULL;

	for (uint32_t i = 0; a != NULL && i < a->n; i++) {
		struct target t = a->edges[i].target;
		struct queue *q = queue_at(k, t.queue);

		if (t.queue == RING_TOP) {
			pin_life(k, t.id, n);
		} else if (q != NULL) {
			q->n_pins += (uint64_t)n;
			memory_review(k, q);
			queue_touch(k, q); /* a batch may be due now */
		}
	}
}

void index_finish(struct machine *k)
{
	HASH_FREE_ALL(k->pins);
}
