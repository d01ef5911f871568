/* SPDX-License-Identifier: MIT */
/* Dependencies between keys.
 *
 * A key's record lists what it waits for: lives, and barriers. A barrier stands
 * for all keys of a queue up to some life. Either is open while such a key is
 * unfinished, so the records alone say whether a key may go on. Dependencies are
 * always older than the key, so there are no cycles.
 *
 * From feature level 4 on a key keeps its dependencies for life, so that they
 * hold in every run: one that is retried is open again. A key that is ready by
 * then is not linked, and is blocked when its turn comes (schedule_block()).
 *
 * While a key is blocked or being submitted, it is linked to what it waits for.
 * When that changes, the key is told at the end of the entry: it only counts the
 * change, and may move between two lists. schedule.c then changes the keys whose
 * wait is decided. Both go a slice at a time, the first only from level 4 on.
 * The oldest keys are told first, so this says what each of them believes:
 *
 *   round    queue u32 | id u64 | wait u8 | old u8 | news u8 | last u64
 *
 * A key that is gone looks like one that has succeeded. So if it was discarded,
 * or skipped, that is stored as a failure until no linked key is left. So is a
 * cancellation, until it has parked all that were blocked, or is undone:
 *
 *   failure  queue u32 | id u64 | cause u64 | loss u8 | why
 *
 * A key that a cancellation has parked is suspended. It stays linked, and its
 * wait is decided when none of its dependencies is cancelled any more, or one
 * is discarded. */
#include "ring/machine/queue/depend_impl.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <utlist.h>

#include "gossip/base/fields.h"
#include "gossip/base/heap.h"
#include "gossip/base/util.h"

#define TELL_MAX 4096 /* keys in one entry, but one for each dependency */

/* What a key believes of a dependency. */
enum {
	BELIEF_OPEN = 1,
	BELIEF_FAILED = 2,
	N_BELIEFS = 4
};

struct waiter {
	uint64_t id;
	struct edge *edge;
};

/* The keys that wait for the same event. A round tells all of them the same news,
 * even if that is out of date meanwhile; another round follows then. */
struct waiters {
	struct dependency *of;
	struct heap told, untold; /* of struct waiter; the oldest key first */
	uint8_t news, old;	  /* what the keys in each of these believe */
	uint64_t last; /* during a round: lives up to this one are told */
	struct waiters *prev, *next; /* in machine.rounds, if prev is set */
};

struct dependency {
	struct target target;
	struct waiters waiters[N_WAITS];
	bool is_open[N_WAITS]; /* of a barrier: as far as sweep.c has come */
	char *why;	       /* it has failed; or NULL */
	uint64_t cause;	       /* the life that why is about */
	enum loss loss;
	struct dependency *prev, *next; /* in machine.failed, if why is set */
	UT_hash_handle hh;
};

static bool is_barrier(struct target t)
{
	return t.queue != RING_TOP;
}

static bool is_before(struct target a, struct target b)
{
	return a.queue != b.queue ? a.queue < b.queue : a.id < b.id;
}

/* Get the oldest key that keeps t open, or NULL. */
static struct ring_key *blocker_of(const struct machine *k, struct target t)
{
	if (!is_barrier(t)) {
		struct ring_key *key = machine_find_id(k, t.id);

		return key != NULL && key->state != RING_DONE ? key : NULL;
	}
	const struct queue *q = queue_at(k, t.queue);

	return q != NULL && depend_frontiers(q).at[WAIT_SUCCESS] <= t.id
		       ? order_first(k, &q->all)
		       : NULL;
}

static bool is_open(const struct machine *k, struct target t, enum wait wait)
{
	if (is_barrier(t))
		return depend_frontiers(queue_at(k, t.queue)).at[wait] <= t.id;
	const struct ring_key *key = blocker_of(k, t);

	return key != NULL &&
	       (wait == WAIT_SUCCESS || slot_of(key)->stage == STAGE_CANCELLED);
}

static bool has_failed(const struct dependency *d, enum wait wait)
{
	return d->why != NULL &&
	       (wait == WAIT_SUCCESS || d->loss == LOSS_DISCARDED);
}

/* ---- Telling the keys that wait ---- */

static bool is_older(const void *a, const void *b, const void *data)
{
	(void)data;
	return ((const struct waiter *)a)->id < ((const struct waiter *)b)->id;
}

static void on_move(const void *waiter, uint32_t at, const void *data)
{
	(void)data;
	((const struct waiter *)waiter)->edge->at = at;
}

static const struct heap_order oldest_first = {sizeof(struct waiter), is_older,
					       on_move, NULL};

static bool has_waiters(const struct dependency *d, enum wait wait)
{
	return d->waiters[wait].told.n > 0 || d->waiters[wait].untold.n > 0;
}

static enum wait wait_of(const struct waiters *w)
{
	return (enum wait)(w - w->of->waiters);
}

static uint8_t truth_of(const struct waiters *w)
{
	return (w->of->is_open[wait_of(w)] ? BELIEF_OPEN : 0) |
	       (has_failed(w->of, wait_of(w)) ? BELIEF_FAILED : 0);
}

static bool is_behind(const struct waiters *w)
{
	return w->untold.n > 0 || (w->told.n > 0 && w->news != truth_of(w));
}

static bool is_told(const struct waiters *w, const struct ring_key *key)
{
	return w->untold.n == 0 || key->id <= w->last;
}

static void count_belief(struct after *a, unsigned belief, int n)
{
	a->n_open += belief & BELIEF_OPEN ? (uint32_t)n : 0;
	a->n_failed += belief & BELIEF_FAILED ? (uint32_t)n : 0;
}

/* Call it after a change of d, or of its waiters. */
static void review(struct machine *k, struct dependency *d)
{
	for (struct waiters *w = d->waiters; w < d->waiters + N_WAITS; w++) {
		if (is_behind(w) && w->prev == NULL) {
			DL_APPEND(k->rounds, w);
		} else if (!is_behind(w) && w->prev != NULL) {
			DL_DELETE(k->rounds, w);
			w->prev = NULL;
		}
	}
}

static void begin_round(struct waiters *w, uint8_t news)
{
	assert(w->untold.n == 0);
	heap_finish(&w->untold);
	w->untold = w->told;
	w->told = (struct heap){0};
	w->old = w->news;
	w->news = news;
	w->last = 0;
}

static void tell_one(struct machine *k, struct waiters *w)
{
	struct waiter first;

	heap_pop(&w->untold, &oldest_first, &first);
	heap_push(&w->told, &oldest_first, &first);
	w->last = first.id;
	struct after *a = key_after(first.edge->key);
	bool was_decided = after_is_decided(a);

	count_belief(a, w->old, -1);
	count_belief(a, w->news, 1);
	if (after_is_decided(a) != was_decided)
		index_restage(k, first.edge->key);
}

static uint64_t first_untold(const struct waiters *w)
{
	return ((const struct waiter *)heap_first(&w->untold))->id;
}

/* A key may have named the same dependency several times. */
static void tell_upto(struct machine *k, struct waiters *w, uint64_t id)
{
	while (w->untold.n > 0 && first_untold(w) <= id)
		tell_one(k, w);
}

static void tell_some(struct machine *k, struct waiters *w, size_t most)
{
	for (; most > 0 && is_behind(w); most--) {
		if (w->untold.n == 0)
			begin_round(w, truth_of(w));
		tell_upto(k, w, first_untold(w));
	}
}

/* Each round gets an equal share, so their order does not matter, and a long one
 * delays no other. */
static void tell_all(struct machine *k, size_t most)
{
	struct waiters *w, *next;
	size_t n;

	DL_COUNT(k->rounds, w, n);
	DL_FOREACH_SAFE(k->rounds, w, next)
	{
		tell_some(k, w, most / n + (most < n));
		if (is_behind(w))
			continue;
		DL_DELETE(k->rounds, w);
		w->prev = NULL;
	}
}

void depend_tell(struct machine *k)
{
	sweep_run(k);
	tell_all(k, k->level >= RING_LEVEL_1_2 ? TELL_MAX : SIZE_MAX);
}

/* ---- The dependencies that have linked keys ---- */

static struct dependency *barrier_at(const struct machine *k, size_t i)
{
	assert(i < k->n_barriers);
	return k->barriers[i < k->barrier_gap
				   ? i
				   : i + k->cap_barriers - k->n_barriers];
}

/* The barriers are in a gap buffer, because each key of a queue can have its own,
 * and a slice of keys then removes thousands of neighbours. */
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

static bool lies_before(const void *k, size_t i, const void *t)
{
	return is_before(barrier_at(k, i)->target, *(const struct target *)t);
}

uint64_t barrier_id(const struct machine *k, size_t rank)
{
	return barrier_at(k, rank)->target.id;
}

size_t barrier_rank(const struct machine *k, struct target t)
{
	return lower_bound(k->n_barriers, lies_before, k, &t);
}

static struct dependency *find(const struct machine *k, struct target t)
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

static struct dependency *create(struct machine *k, struct target t)
{
	struct dependency *d = xcalloc(1, sizeof(*d));

	d->target = t;
	for (enum wait wait = 0; wait < N_WAITS; wait++) {
		d->waiters[wait].of = d;
		d->is_open[wait] =
			is_barrier(t) ? sweep_frontier(k, t.queue, wait) <= t.id
				      : is_open(k, t, wait);
	}
	if (!is_barrier(t)) {
		HASH_ADD(hh, k->awaited, target.id, sizeof(t.id), d);
		return d;
	}
	size_t at = barrier_rank(k, t);

	if (k->n_barriers == k->cap_barriers)
		k->barrier_gap = k->n_barriers; /* It grows at its end. */
	k->barriers = xgrown((void *)k->barriers, k->n_barriers,
			     &k->cap_barriers, sizeof(struct dependency *));
	move_gap(k, at);
	k->barriers[k->barrier_gap++] = d;
	k->n_barriers++;
	return d;
}

static void drop_failure(struct machine *k, struct dependency *d)
{
	if (d->why == NULL)
		return;
	text_replace(&d->why, NULL, 0);
	DL_DELETE(k->failed, d);
	k->n_failures--;
}

static void destroy(struct machine *k, struct dependency *d)
{
	if (is_barrier(d->target)) {
		move_gap(k, barrier_rank(k, d->target));
		k->n_barriers--;
	} else {
		assert(k->awaited != NULL);
		HASH_DEL(k->awaited, d);
	}
	for (enum wait wait = 0; wait < N_WAITS; wait++) {
		heap_finish(&d->waiters[wait].told);
		heap_finish(&d->waiters[wait].untold);
	}
	review(k, d);
	drop_failure(k, d);
	free(d);
}

/* Drop the failure of d if it is a cancellation. */
static void forgive(struct machine *k, struct dependency *d)
{
	if (d->why == NULL || d->loss != LOSS_CANCELLED)
		return;
	drop_failure(k, d);
	k->last_failed[LOSS_CANCELLED] = (struct target){0};
	review(k, d);
}

void depend_finish(struct machine *k)
{
	struct dependency *d, *next;

	HASH_ITER (hh, k->awaited, d, next)
		destroy(k, d);
	while (k->n_barriers > 0)
		destroy(k, barrier_at(k, k->n_barriers - 1));
	sweep_finish(k);
	free((void *)k->barriers);
	free(k->loaded_failures.base);
	free(k->loaded_rounds.base);
}

/* ---- A key that waits ---- */

const char *depend_failure(const struct machine *k, const struct ring_key *key,
			   enum loss *loss)
{
	const struct after *a = key_after(key);
	const struct dependency *worst = NULL;

	for (uint32_t i = 0; a != NULL && a->is_linked && i < a->n; i++) {
		const struct dependency *d = a->edges[i].on;
		const char *discard = sweep_discard(k, d->target);

		if (discard != NULL && !has_failed(d, WAIT_RETRY)) {
			*loss = LOSS_DISCARDED;
			return discard;
		}
		if (has_failed(d, a->wait) &&
		    (worst == NULL || d->loss > worst->loss))
			worst = d;
	}
	if (worst == NULL)
		return NULL;
	*loss = worst->loss;
	return worst->why;
}

/* Get a key for which key waits, or NULL. */
static struct ring_key *first_blocker(const struct machine *k,
				      const struct ring_key *key)
{
	const struct after *a = key_after(key);
	struct ring_key *blocker = NULL;

	for (uint32_t i = 0; a != NULL && blocker == NULL && i < a->n; i++)
		blocker = blocker_of(k, a->edges[i].target);
	return blocker;
}

static bool waits_in_vain(const struct machine *k, const struct ring_key *key)
{
	enum loss loss;

	return depend_failure(k, key, &loss) != NULL;
}

bool depend_must_wait(const struct machine *k, const struct ring_key *key)
{
	return waits_in_vain(k, key) || first_blocker(k, key) != NULL;
}

bool depend_is_decided(const struct machine *k, const struct ring_key *key)
{
	const struct after *a = key_after(key);

	for (uint32_t i = 0; a != NULL && i < a->n; i++)
		if (a->edges[i].on->is_open[a->wait] ||
		    (k->sweeps != NULL &&
		     is_open(k, a->edges[i].target, a->wait)))
			return waits_in_vain(k, key);
	return true;
}

void depend_unlink(struct machine *k, struct ring_key *key)
{
	struct after *a = key_after(key);

	if (a == NULL || !a->is_linked)
		return;
	for (struct edge *e = a->edges; e < a->edges + a->n; e++) {
		struct waiters *w = &e->on->waiters[a->wait];

		heap_remove(is_told(w, key) ? &w->told : &w->untold,
			    &oldest_first, e->at);
		review(k, e->on);
		if (has_waiters(e->on, WAIT_SUCCESS))
			continue;
		if (has_waiters(e->on, WAIT_RETRY))
			forgive(k, e->on);
		else
			destroy(k, e->on);
	}
	a->is_linked = false;
	a->n_open = a->n_failed = 0;
}

void depend_link(struct machine *k, struct ring_key *key)
{
	struct after *a = key_after(key);
	enum wait wait = key_is_suspended(key) ? WAIT_RETRY : WAIT_SUCCESS;
	bool waits = key->state == RING_BLOCKED || key->submitting ||
		     wait == WAIT_RETRY;

	if (a == NULL || (waits && a->is_linked && a->wait == wait))
		return;
	depend_unlink(k, key);
	if (!waits)
		return;
	for (struct edge *e = a->edges; e < a->edges + a->n; e++) {
		e->key = key;
		e->on = find(k, e->target);
		if (e->on == NULL)
			e->on = create(k, e->target);
		struct waiters *w = &e->on->waiters[wait];

		if (is_barrier(e->target) && !has_waiters(e->on, wait))
			memset(k->last_failed, 0, sizeof(k->last_failed));
		if (!has_waiters(e->on, wait))
			w->news = truth_of(w);
		count_belief(a, is_told(w, key) ? w->news : w->old, 1);
		heap_push(is_told(w, key) ? &w->told : &w->untold,
			  &oldest_first, &(struct waiter){key->id, e});
	}
	a->is_linked = true;
	a->wait = (uint8_t)wait;
}

void depend_set(struct machine *k, struct ring_key *key, struct after *after)
{
	depend_unlink(k, key);
	free(key_after(key));
	key->flags &= (uint8_t)~RING_FLAG_SUSPENDED;
	if (after != NULL || key->extra != NULL)
		extra_of(key)->after = after;
}

void depend_on_met(struct machine *k, struct ring_key *key)
{
	if (k->level < RING_LEVEL_1_2)
		depend_set(k, key, NULL);
	key->flags &= (uint8_t)~RING_FLAG_SUSPENDED;
}

/* ---- What users write ---- */

/* Has key ended without a success, although it is in done/, or on its way there? */
static bool was_skipped(const struct ring_key *key)
{
	const struct ring_extra *x = key->extra;

	return x != NULL && x->n_history > 0 &&
	       x->history[x->n_history - 1].outcome == RING_OUTCOME_SKIPPED;
}

/* Find what "K", "Q/K" or "Q/" means for a key of own; waiter is NULL if that
 * key is about to be made. Its own queue's newer keys, and those that came
 * during its submission, are not meant. */
static int resolve(const struct machine *k, const struct queue *own,
		   const struct ring_key *waiter, const char *text,
		   struct target *out)
{
	const char *slash = strchr(text, '/');
	const char *name = slash != NULL ? slash + 1 : text;
	const struct queue *q = own;
	uint64_t life = waiter != NULL ? waiter->id : k->token + 1;

	if (slash != NULL)
		q = slash == text
			    ? &k->top
			    : queue_named(k, text, (size_t)(slash - text));
	if (q == NULL)
		return -ESRCH;
	if (name[0] == '\0') {
		*out = (struct target){.queue = q->pub.id,
				       .id = least(q->newest, life - 1)};
		if (slash == NULL || q == &k->top)
			return -EINVAL;
		bool is_complete = waiter != NULL && !waiter->submitting;

		return is_complete && q != own && q->newest > life ? -ELOOP : 0;
	}
	const struct ring_key *key =
		machine_find_in(k, q->pub.id, name, strlen(name));

	if (key == NULL || (k->level >= RING_LEVEL_1_2 && was_skipped(key)))
		return -ESRCH;
	*out = (struct target){.id = key->id};
	return key->id < life ? 0 : -ELOOP;
}

int depend_parse(const struct machine *k, const struct queue *q,
		 const struct ring_key *key, struct ring_bytes text,
		 struct after **out)
{
	size_t n = 0;
	int rc = 0;

	*out = NULL;
	if (text.len == 0)
		return 0;
	for (size_t i = 0; i < text.len; i++)
		n += text.base[i] == '\0';
	if (text.base[text.len - 1] != '\0' || n > RING_AFTER_MAX)
		return -EINVAL;
	struct after *a = after_create(n);
	const char *at = text.base;

	for (size_t i = 0; rc == 0 && i < n; i++, at += strlen(at) + 1)
		rc = resolve(k, q, key, at, &a->edges[i].target);
	if (rc != 0)
		free(a);
	else
		*out = a;
	return rc;
}

/* ---- A key that others wait for ---- */

static void set_open(struct machine *k, struct dependency *d, enum wait wait,
		     bool on)
{
	if (d->is_open[wait] == on)
		return;
	d->is_open[wait] = on;
	if (wait == WAIT_RETRY && !on)
		forgive(k, d);
	review(k, d);
}

void barrier_set_open(struct machine *k, size_t rank, enum wait wait, bool on)
{
	set_open(k, barrier_at(k, rank), wait, on);
}

static uint64_t oldest_of(const struct ids *lives)
{
	return lives->n > 0 ? lives->at[0] : UINT64_MAX;
}

struct frontiers depend_frontiers(const struct queue *q)
{
	if (q == NULL)
		return (struct frontiers){{UINT64_MAX, UINT64_MAX}};
	return (struct frontiers){
		{oldest_of(&q->all), oldest_of(&q->stages[STAGE_CANCELLED])}};
}

void depend_on_change(struct machine *k, const struct ring_key *key,
		      enum wait wait, struct frontiers before)
{
	struct dependency *d = find(k, (struct target){.id = key->id});

	if (d != NULL)
		set_open(k, d, wait, is_open(k, d->target, wait));
	if (key->queue != RING_TOP)
		sweep_on_frontier(k, key->queue, wait, before.at[wait]);
}

/* Of equal losses the oldest cause wins, because the keys of a move come in no
 * order. */
static void fail(struct machine *k, struct dependency *d,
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
	review(k, d);
}

void barrier_fail(struct machine *k, size_t rank, const struct failure *f)
{
	fail(k, barrier_at(k, rank), f);
}

void depend_fail(struct machine *k, const struct ring_key *key, enum loss loss)
{
	struct dependency *d = find(k, (struct target){.id = key->id});
	char why[RING_ERROR_MAX + 1];

	if (d == NULL && k->n_barriers == 0 && k->move == NULL)
		return;
	(void)snprintf(why, sizeof(why), "a dependency was %s: %.60s/%.160s",
		       loss == LOSS_CANCELLED ? "cancelled"
		       : was_skipped(key)     ? "skipped"
					      : "discarded",
		       queue_of(k, key)->pub.name, ring_key_item(key));
	const struct failure f = {why, strlen(why), key->id, loss};

	if (d != NULL)
		fail(k, d, &f);
	if (key->queue != RING_TOP)
		sweep_on_failure(k, key->queue, &f);
}

/* ---- Reading ---- */

size_t machine_key_after(const struct machine *k, const struct ring_key *key,
			 struct ring_after out[RING_AFTER_MAX])
{
	const struct after *a = key_after(key);
	size_t n = 0;

	for (uint32_t i = 0; a != NULL && i < a->n; i++) {
		struct target t = a->edges[i].target;
		const struct ring_key *blocker = blocker_of(k, t);

		if (blocker != NULL)
			out[n++] = (struct ring_after){blocker->queue,
						       is_barrier(t), blocker};
	}
	return n;
}

/* A key that waits in vain is about to be parked. */
static bool stays_blocked(const struct machine *k, const struct ring_key *key)
{
	return slot_of(key)->stage == STAGE_BLOCKED && !waits_in_vain(k, key);
}

/* Follow the first open dependency of each key, to one that is not blocked. The
 * keys on the way remember the result, so a long chain is walked once. */
static bool is_stuck(struct machine *k, struct ring_key *key)
{
	struct ring_key *end = key;

	while (end != NULL && stays_blocked(k, end) &&
	       key_after(end)->walk != k->n_walks)
		end = first_blocker(k, end);
	bool result = end != NULL &&
		      (stays_blocked(k, end) ? key_after(end)->is_stuck
					     : end->state == RING_PARKED);

	for (; key != end && key != NULL; key = first_blocker(k, key)) {
		key_after(key)->walk = k->n_walks;
		key_after(key)->is_stuck = result;
	}
	return result;
}

static bool leads_to_parked(const struct machine *k, const struct dependency *d)
{
	const struct ring_key *key = blocker_of(k, d->target);

	return key != NULL && key->state == RING_PARKED &&
	       has_waiters(d, WAIT_SUCCESS) && !has_failed(d, WAIT_SUCCESS);
}

/* Could any key be stuck? That is mostly known without a look at the n keys. */
static bool may_be_stuck(const struct machine *k, size_t n)
{
	size_t n_parked = 0;

	for (const struct queue *q = &k->top; q != NULL; q = queue_next(k, q))
		n_parked += q->pub.n_parked;
	if (n_parked == 0 || HASH_COUNT(k->awaited) + k->n_barriers > n)
		return n_parked > 0;
	for (const struct dependency *d = k->awaited; d != NULL; d = d->hh.next)
		if (leads_to_parked(k, d))
			return true;
	for (size_t i = 0; i < k->n_barriers; i++)
		if (leads_to_parked(k, barrier_at(k, i)))
			return true;
	return false;
}

const uint64_t *machine_list_blocked(struct machine *k, uint32_t queue,
				     size_t *n)
{
	const struct queue *q = queue_live(k, queue);

	*n = q != NULL ? q->stages[STAGE_BLOCKED].n : 0;
	if (*n == 0 || !may_be_stuck(k, *n)) {
		*n = 0;
		return NULL;
	}
	k->n_walks++;
	return q->stages[STAGE_BLOCKED].at;
}

bool machine_is_stuck(struct machine *k, uint64_t id)
{
	struct ring_key *key = machine_find_id(k, id);

	return key != NULL && stays_blocked(k, key) && is_stuck(k, key);
}

/* ---- The store ---- */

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
		buf_u8(b, (uint8_t)failed[i]->loss);
		buf_string(b, failed[i]->why);
	}
	free((void *)failed);
}

static int by_round(const void *a, const void *b)
{
	const struct waiters *x = *(const struct waiters *const *)a;
	const struct waiters *y = *(const struct waiters *const *)b;

	if (x->of != y->of)
		return by_target((const void *)&x->of, (const void *)&y->of);
	return (int)wait_of(x) - (int)wait_of(y);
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
	qsort((void *)all, n, size, by_round);
	for (size_t i = 0; i < n; i++) {
		w = all[i];
		buf_u32(b, w->of->target.queue);
		buf_u64(b, w->of->target.id);
		buf_u8(b, (uint8_t)wait_of(w));
		buf_u8(b, w->untold.n > 0 ? w->old : w->news);
		buf_u8(b, w->news);
		buf_u64(b, w->untold.n > 0 ? w->last : UINT64_MAX);
	}
	free((void *)all);
}

/* Let the keys, which know the truth, believe what they did before. */
static bool load_rounds(struct machine *k)
{
	struct bytes_in in =
		bytes_in_of(k->loaded_rounds.base, k->loaded_rounds.len);

	while (bytes_left(&in) > 0) {
		struct target t = {.queue = bytes_u32(&in)};

		t.id = bytes_u64(&in);
		unsigned wait = bytes_u8(&in);
		uint8_t old = bytes_u8(&in);
		uint8_t news = bytes_u8(&in);
		uint64_t last = bytes_u64(&in);
		struct dependency *d = find(k, t);

		if (in.bad || d == NULL || wait >= N_WAITS ||
		    old >= N_BELIEFS || news >= N_BELIEFS ||
		    is_behind(&d->waiters[wait]))
			return false;
		struct waiters *w = &d->waiters[wait];

		begin_round(w, old);
		tell_upto(k, w, UINT64_MAX);
		begin_round(w, news);
		tell_upto(k, w, last);
		w->last = last;
		review(k, d);
	}
	return true;
}

bool depend_load_end(struct machine *k, const struct ids *keys)
{
	struct bytes_in in =
		bytes_in_of(k->loaded_failures.base, k->loaded_failures.len);

	for (uint32_t i = 0; i < keys->n; i++) {
		struct ring_key *key = machine_find_id(k, keys->at[i]);

		if (key_after(key) == NULL)
			continue;
		depend_link(k, key);
		index_restage(k, key);
	}
	while (bytes_left(&in) > 0) {
		struct target t = {.queue = bytes_u32(&in)};

		t.id = bytes_u64(&in);
		uint64_t cause = bytes_u64(&in);
		unsigned loss = bytes_u8(&in);
		struct bytes_in why = bytes_chunk(&in);
		struct dependency *d = find(k, t);
		size_t len = bytes_left(&why);

		if (d == NULL || loss >= N_LOSSES || len == 0 ||
		    len > RING_ERROR_MAX)
			return false;
		fail(k, d,
		     &(struct failure){(const char *)why.at, len, cause,
				       (enum loss)loss});
	}
	tell_all(k, SIZE_MAX);
	return !in.bad && load_rounds(k);
}
