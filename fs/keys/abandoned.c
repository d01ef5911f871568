/* SPDX-License-Identifier: MIT */
/* Each held key has a timer. All timers have the same duration, so restarting one
 * moves it to the end of a list, and only the head of the list can be due. Locks
 * are checked when a timer is due.
 *
 * An application cannot show that it is alive while the daemon is stalled or has
 * no quorum. So stalls are not counted, and nothing expires for a whole period
 * after the quorum has returned. A request that fails is not repeated, since the
 * key may be in use again by then; its timers start anew. */
#include "fs/keys/abandoned.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "fs/keys/worker.h"
#include "fs/log/log.h"
#include "gossip/base/util.h"

#include <utlist.h>

enum {
	TICK_MS = 250,
	STALL_MS = 2 * TICK_MS, /* a longer gap between ticks counts as this */
	SLICE = 1024,		/* keys examined in one turn of the loop */
};

struct timer {
	uint64_t id, token; /* of the key */
	uint64_t due_ms;    /* by clock_ms() */
	struct timer *prev, *next;
	UT_hash_handle hh;
};

struct abandoned {
	struct timer *by_id;
	struct timer *timers; /* earliest first */

	uint64_t ticked_ms;	/* boot time of the last tick */
	uint64_t elapsed_ms;	/* clock_ms() at that tick */
	uint64_t not_before_ms; /* by clock_ms() */

	/* Keys that were already held when this program began, as after an
	 * upgrade, and that have no timer yet. */
	bool has_listed;
	uint64_t *inherited;
	size_t n_inherited;

	bool is_sending;
	struct ring_request request;
	struct ring_op ops[SLICE];
};

/* ---- Timers ---- */

/* Return the time for which this program has been running, without stalls. */
static uint64_t clock_ms(const struct abandoned *a, uint64_t now_ms)
{
	uint64_t gap_ms = now_ms > a->ticked_ms ? now_ms - a->ticked_ms : 0;

	return a->elapsed_ms + least(gap_ms, STALL_MS);
}

static struct timer *find_timer(const struct abandoned *a, uint64_t id)
{
	struct timer *timer = NULL;

	HASH_FIND(hh, a->by_id, &id, sizeof(id), timer);
	return timer;
}

static void remove_timer(struct abandoned *a, struct timer *timer)
{
	assert(a->by_id != NULL);
	DL_DELETE(a->timers, timer);
	HASH_DEL(a->by_id, timer);
	free(timer);
}

static bool is_held_here(const struct tree *t, const struct ring_key *key)
{
	return key != NULL && ring_key_is_running(key) &&
	       key->holder == ring_self(t->ring);
}

/* Start the timer of a key anew, or remove it if this node has lost the key. */
static void restart_timer(struct tree *t, uint64_t id)
{
	struct abandoned *a = t->abandoned;
	const struct ring_key *key = ring_find_id(t->ring, id);
	struct timer *timer = find_timer(a, id);

	if (timer != NULL)
		remove_timer(a, timer);
	if (!is_held_here(t, key))
		return;
	timer = xcalloc(1, sizeof(*timer));
	timer->id = id;
	timer->token = key->token;
	timer->due_ms = clock_ms(a, boot_ms()) + t->recover_after_ms;
	HASH_ADD(hh, a->by_id, id, sizeof(timer->id), timer);
	DL_APPEND(a->timers, timer);
}

static void inherit_from(struct tree *t, uint32_t queue)
{
	struct abandoned *a = t->abandoned;
	size_t n = 0;
	uint64_t *ids = ring_list_in(t->ring, queue, RING_VIEW_OWNED, &n);

	if (n > 0) {
		a->inherited = xrealloc(a->inherited,
					(a->n_inherited + n) * sizeof(*ids));
		memcpy(a->inherited + a->n_inherited, ids, n * sizeof(*ids));
		a->n_inherited += n;
	}
	free(ids);
}

/* Start the timers of some inherited keys. */
static void inherit(struct tree *t)
{
	struct abandoned *a = t->abandoned;

	if (!a->has_listed) {
		a->has_listed = true;
		inherit_from(t, RING_TOP);
		for (const struct ring_queue *q = NULL;
		     (q = ring_next_queue(t->ring, q)) != NULL;)
			inherit_from(t, q->id);
	}
	for (size_t i = 0; i < SLICE && a->n_inherited > 0; i++)
		restart_timer(t, a->inherited[--a->n_inherited]);
}

/* ---- Expiry ---- */

/* Return whether a change of key is waiting for its commit. */
static bool is_being_changed(struct tree *t, const struct ring_key *key)
{
	for (const struct call *c = call_waiting(t, key->name); c; c = c->next)
		if (c->op.id == key->id)
			return true;
	return false;
}

/* Anybody who may read a key can lock it, but a mere reader cannot be working on it. */
static bool is_locked(const struct tree *t, const struct ring_key *key)
{
	const uint64_t ino = tree_ino_of(TREE_KEYS, key->id);
	const struct handle *h = NULL;

	while ((h = tree_lock_next_holder(t, ino, h)) != NULL)
		if (!h->is_reader)
			return true;
	return false;
}

static bool is_abandoned(struct tree *t, const struct timer *timer,
			 const struct ring_key *key)
{
	return key != NULL && key->token == timer->token &&
	       ring_shows(t->ring, key, RING_VIEW_OWNED) &&
	       !(key->flags & RING_FLAG_DISPATCHED) &&
	       !worker_has_key(t, key) && !is_locked(t, key) &&
	       !is_being_changed(t, key);
}

static struct ring_op giving(const struct ring_key *key)
{
	static const char why[] =
		"it was abandoned: no lock and no change for --recover-after";

	return (struct ring_op){
		.type = RING_GIVE,
		.name = key->name,
		.id = key->id,
		.token = key->token,
		.note = why,
		.note_len = sizeof(why) - 1,
		.as_owner = true,
	};
}

static void on_given(struct ring_request *request)
{
	struct abandoned *a = request->data;
	size_t n = 0;

	a->is_sending = false;
	for (size_t i = 0; request->rc == 0 && i < request->n_ops; i++)
		n += request->ops[i].rc == 0;
	if (n > 0)
		log_info(
			n == 1 ? "gave back %zu abandoned key (--recover-after)"
			       : "gave back %zu abandoned keys "
				 "(--recover-after)",
			n);
}

static bool has_due_timer(const struct abandoned *a)
{
	return a->timers != NULL && a->timers->due_ms <= a->elapsed_ms &&
	       a->not_before_ms <= a->elapsed_ms;
}

/* Examine some timers that are due, and give back their keys in one request. */
static void expire(struct tree *t, uint64_t now_ms)
{
	struct abandoned *a = t->abandoned;
	size_t n = 0;

	for (size_t i = 0; i < SLICE && has_due_timer(a); i++) {
		uint64_t id = a->timers->id;
		const struct ring_key *key = ring_find_id(t->ring, id);

		if (is_abandoned(t, a->timers, key))
			a->ops[n++] = giving(key);
		restart_timer(t, id);
	}
	if (n == 0)
		return;
	a->is_sending = true;
	a->request = (struct ring_request){
		.ops = a->ops, .n_ops = n, .cb = on_given, .data = a};
	ring_submit(t->ring, now_ms, &a->request);
}

static bool has_work(const struct tree *t)
{
	const struct abandoned *a = t->abandoned;

	return !a->is_sending && !t->is_held &&
	       (a->n_inherited > 0 || has_due_timer(a));
}

/* ---- For the directory ---- */

void abandoned_init(struct tree *t)
{
	if (t->recover_after_ms != 0)
		t->abandoned = xcalloc(1, sizeof(*t->abandoned));
}

void abandoned_finish(struct tree *t)
{
	struct abandoned *a = t->abandoned;

	if (a == NULL)
		return;
	while (a->timers != NULL)
		remove_timer(a, a->timers);
	free(a->inherited);
	free(a);
}

void abandoned_on_change(struct tree *t, const struct ring_change *change)
{
	unsigned stays = change->before & change->after;

	if (t->abandoned != NULL &&
	    (change->note || !(stays & 1U << RING_VIEW_OWNED)))
		restart_timer(t, change->key->id);
}

void abandoned_on_unlock(struct tree *t, const struct handle *h, uint64_t ino)
{
	if (t->abandoned == NULL || t->draining ||
	    tree_dir_of(t, ino) != t->dirs[TREE_KEYS])
		return;
	if (!h->is_reader)
		restart_timer(t, tree_node(t, ino).id);
}

uint64_t abandoned_tick(struct tree *t, uint64_t now_ms)
{
	struct abandoned *a = t->abandoned;
	struct ring_status status;

	if (a == NULL || t->draining)
		return UINT64_MAX;
	if (now_ms < a->ticked_ms + TICK_MS && !has_work(t))
		return a->ticked_ms + TICK_MS;
	a->elapsed_ms = clock_ms(a, now_ms);
	a->ticked_ms = now_ms;
	ring_status(t->ring, &status);
	if (status.is_shown)
		inherit(t);
	/* With a full disk, writes and touches are refused, too. */
	if (!status.is_shown || !status.has_quorum ||
	    status.health == RING_FULL)
		a->not_before_ms = a->elapsed_ms + t->recover_after_ms;
	if (has_work(t))
		expire(t, now_ms);
	return status.is_shown && has_work(t) ? now_ms : now_ms + TICK_MS;
}

bool abandoned_is_busy(const struct tree *t)
{
	return t->abandoned != NULL && t->abandoned->is_sending;
}
