/* SPDX-License-Identifier: MIT */
/* What is finished, until it is forgotten. Each entry does a slice of this, so
 * that it is still applied at once.
 *
 * A done key is remembered for its queue's `keep`. If nobody has set that, and
 * memory is short (memory.c), it is evicted earlier, in two steps:
 *
 *   detailed -- loses note and history --> bare -- is forgotten --> gone
 *
 * The queue of a batch is removed when nothing has happened in it for `keep`,
 * or when a new queue needs its place. */
#include "ring/machine/machine_impl.h"

#include <assert.h>

#include "gossip/base/duration.h"

#define EVICT_STEPS 1024 /* in each entry, and more for what it has added */
#define STEP_BYTES  128	 /* each key needs two steps, and has twice as many */
#define TURN_STEPS  64	 /* in one queue, before the largest is chosen anew */
#define DISCARD_MAX 256	 /* parked keys of a batch that makes room */
/* A `map` that runs has at least so long to submit its first item. */
#define UNDELIVERED_MS MINUTE_MS

/* ---- Expiry ---- */

uint64_t machine_forget_ms(const struct machine *k)
{
	return done_due_ms(k, &k->top);
}

void done_forget(struct machine *k, struct queue *q, size_t most)
{
	while (most-- > 0) {
		struct ring_key *oldest =
			order_first(k, &q->stages[STAGE_DONE]);

		if (oldest == NULL || !done_is_over(k, oldest))
			return;
		key_destroy(k, oldest);
	}
}

/* ---- Eviction ---- */

static void strip(struct machine *k, struct ring_key *key)
{
	bool has_note = key->note_len > 0;
	struct machine_was was;

	key_begin(k, key, &was);
	if (has_note)
		key->flags |= RING_FLAG_NOTE_LOST;
	key_set_note(k, key, NULL, 0);
	extra_abridge(key);
	key_end(k, key, &was, has_note);
	assert(slot_of(key)->account == ACCOUNT_BARE);
}

static void raise_to(uint64_t *time_us, uint64_t us)
{
	*time_us = us > *time_us ? us : *time_us;
}

/* Bare keys get half of the queue's memory. If they could have all of it, a key
 * would lose its note before its submitter has read it. */
static void evict_one(struct machine *k, struct queue *q)
{
	struct ring_key *detailed = order_first(k, &q->detailed);
	struct ring_key *oldest = order_first(k, &q->bare);

	if (q->bytes[ACCOUNT_DETAILED] >= q->bytes[ACCOUNT_BARE]) {
		raise_to(&q->pub.stripped_us, detailed->since_us);
		strip(k, detailed);
		return;
	}
	if (detailed != NULL && detailed->since_ms < oldest->since_ms)
		oldest = detailed;
	raise_to(&q->pub.evicted_us, oldest->since_us);
	q->pub.n_evicted++;
	key_destroy(k, oldest);
}

void done_evict(struct machine *k)
{
	uint64_t added = k->memory - least(k->memory, k->memory_before);
	uint64_t n_steps = EVICT_STEPS + added / STEP_BYTES;
	struct queue *q = NULL;

	while ((q = memory_victim(k)) != NULL && n_steps > 0)
		for (int i = 0;
		     i < TURN_STEPS && n_steps > 0 && memory_must_evict(k, q);
		     i++, n_steps--)
			evict_one(k, q);
	k->owes_eviction = q != NULL;
}

/* ---- Batches ---- */

/* Will nothing happen in q, unless somebody comes back to it? */
static bool is_abandoned(const struct queue *q)
{
	return q->demands == NULL && q->n_pins == 0 &&
	       q->pub.policy[RING_POLICY_PAUSED] == 0 &&
	       q->pub.n_waiting + q->pub.n_parked == q->pub.n_keys;
}

/* Return whether q is to be removed once it has been inactive for long enough. */
static bool is_expiring(const struct queue *q)
{
	return (q->pub.is_batch || q->pub.expires) && is_abandoned(q) &&
	       q->pub.n_done == 0;
}

uint64_t done_batch_due_ms(const struct queue *q)
{
	uint64_t keep_ms = q->pub.policy[RING_POLICY_KEEP] * SECOND_MS;

	if (q->is_removed ||
	    !(is_expiring(q) || (!q->pub.is_batch && q->pub.is_undelivered)))
		return UINT64_MAX;
	if (q->pub.is_undelivered && keep_ms < UNDELIVERED_MS)
		keep_ms = UNDELIVERED_MS;
	return q->active_ms + keep_ms;
}

static void remove_batch(struct machine *k, struct queue *q, size_t most)
{
	for (; most > 0 && q->all.n > 0; most--) {
		struct ring_key *key = order_first(k, &q->all);

		key_count_discard(k, key);
		key_report_end(k, key, 0);
		key_destroy(k, key);
	}
	if (q->all.n == 0)
		queue_remove(k, q);
}

void done_expire_batch(struct machine *k, struct queue *q, size_t most)
{
	if (done_batch_due_ms(q) > k->now_ms)
		return;
	if (is_expiring(q)) {
		remove_batch(k, q, most);
		return;
	}
	/* The queue stays, but no `map` has come for the results. */
	q->pub.is_undelivered = q->pub.is_mixed = false;
	memory_review(k, q);
}

bool done_evict_batch(struct machine *k, enum queue_limit limit, uint32_t uid)
{
	struct queue *oldest = NULL;

	for (size_t i = 0; i < k->n_queues; i++) {
		struct queue *q = k->queues[i];

		if (q->pub.is_batch && q->pub.evicts && is_abandoned(q) &&
		    q->pub.n_waiting == 0 && q->pub.n_parked <= DISCARD_MAX &&
		    queue_counts_for(q, limit, uid) &&
		    (oldest == NULL || q->active_ms < oldest->active_ms))
			oldest = q;
	}
	if (oldest != NULL)
		remove_batch(k, oldest, DISCARD_MAX);
	return oldest != NULL;
}
