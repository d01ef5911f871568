/* SPDX-License-Identifier: MIT */
/* A held key has one timer for each rule that applies to it. Whether the key is
 * locked or has a worker is checked only when a timer is due.
 *
 * An application cannot show that it is alive while the daemon is stalled or has
 * no quorum. So stalls are not counted, and nothing expires for a whole period
 * after the quorum has returned. If giving a key back fails, the request is not
 * repeated, since the key may be in use again by then. The key's timers start
 * anew. */
#include "fs/keys/abandoned.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "fs/keys/dirs.h"
#include "fs/keys/holding.h"
#include "fs/keys/worker.h"
#include "fs/log/log.h"
#include "gossip/base/heap.h"
#include "gossip/base/util.h"

enum {
	TICK_MS = 250,
	/* A longer gap between ticks is a stall of the daemon, and counts as only
	 * this long. */
	STALL_MS = 2 * TICK_MS,
	SLICE = 1024, /* keys examined in one turn of the loop */
	/* Activity this soon after a claim or a take counts as part of it. So
	 * touch(1) and a first note need no record. */
	BEGIN_MS = 500,
};

enum rule {
	RULE_HEARTBEAT,
	RULE_RECOVER_AFTER,
	N_RULES
};

struct timer {
	uint64_t id, token; /* of the key */
	enum rule rule;
	uint32_t at; /* its index in the heap */
	uint64_t period_ms;
	uint64_t due_ms; /* on the clock of active_time_ms() */
	UT_hash_handle hh;
};

/* The latest activity of a held key, if it has had any since its beginning. */
struct activity {
	uint64_t id;
	uint64_t at_ms; /* boot time */
	UT_hash_handle hh;
};

struct abandoned {
	struct activity *activities; /* by id */
	/* Boot time of the start, or of the last tick at which the node refused writes.
	 * Without timers there may be long gaps between ticks, so idle times do not use
	 * active_time_ms(). */
	uint64_t writable_ms;

	struct timer *by_id[N_RULES];
	struct heap timers; /* of pointers, earliest first */

	uint64_t ticked_ms;  /* boot time of the last tick */
	uint64_t elapsed_ms; /* active_time_ms() at that tick */
	/* active_time_ms() at the last tick at which the node refused writes. */
	uint64_t outage_ms;

	/* Keys that were already held when this program began, as after an
	 * upgrade, and that have no timer yet. */
	bool has_listed;
	uint64_t *inherited;
	size_t n_inherited;

	struct ring_request request; /* pending while n_ops > 0 */
	size_t cap_ops;
};

/* ---- Timers ---- */

/* Return the time for which this program has been running, without stalls. */
static uint64_t active_time_ms(const struct abandoned *a, uint64_t now_ms)
{
	uint64_t gap_ms = now_ms > a->ticked_ms ? now_ms - a->ticked_ms : 0;

	return a->elapsed_ms + least(gap_ms, STALL_MS);
}

static bool is_earlier(const void *a, const void *b, const void *data)
{
	(void)data;
	return (*(struct timer *const *)a)->due_ms <
	       (*(struct timer *const *)b)->due_ms;
}

static void set_heap_index(const void *timer, uint32_t at, const void *data)
{
	(void)data;
	(*(struct timer *const *)timer)->at = at;
}

static const struct heap_order earliest_first = {
	.size = sizeof(struct timer *),
	.is_before = is_earlier,
	.on_move = set_heap_index,
};

static void remove_timer(struct abandoned *a, enum rule rule, uint64_t id)
{
	struct timer *timer = NULL;

	HASH_FIND(hh, a->by_id[rule], &id, sizeof(id), timer);
	if (timer == NULL)
		return;
	assert(timer->at < a->timers.n &&
	       ((struct timer **)a->timers.items)[timer->at] == timer);
	heap_remove(&a->timers, &earliest_first, timer->at);
	HASH_DEL(a->by_id[rule], timer);
	free(timer);
}

/* Return how long key may be idle under rule, or 0 if the rule does not apply. */
static uint64_t idle_limit_ms(const struct tree *t, enum rule rule,
			      const struct ring_key *key)
{
	if (!holding_is_assigned(t, key))
		return 0;
	return rule == RULE_HEARTBEAT ? ring_rare(key->extra)->heartbeat_ms
				      : t->recover_after_ms;
}

/* Start a timer of a key anew, or remove it if the rule no longer applies. */
static void restart_timer(struct tree *t, enum rule rule, uint64_t id)
{
	struct abandoned *a = t->abandoned;
	const struct ring_key *key = ring_find_id(t->ring, id);
	uint64_t period_ms = idle_limit_ms(t, rule, key);

	remove_timer(a, rule, id);
	if (period_ms == 0)
		return;
	struct timer *timer = xmalloc(sizeof(*timer));

	*timer = (struct timer){.id = id,
				.token = key->token,
				.rule = rule,
				.period_ms = period_ms,
				.due_ms = active_time_ms(a, boot_ms()) +
					  period_ms};
	HASH_ADD(hh, a->by_id[rule], id, sizeof(timer->id), timer);
	heap_push(&a->timers, &earliest_first, (const void *)&timer);
}

static void restart_timers(struct tree *t, uint64_t id)
{
	for (enum rule rule = 0; rule < N_RULES; rule++)
		restart_timer(t, rule, id);
}

static void list_inherited_keys(struct abandoned *a, const struct ring *r)
{
	size_t n_top = 0, n_jobs = 0;
	uint64_t *ids = ring_list_in(r, RING_TOP, RING_VIEW_OWNED, &n_top);
	const uint64_t *jobs = ring_jobs(r, ring_self(r), &n_jobs);

	if (n_jobs > 0) {
		ids = xrealloc(ids, (n_top + n_jobs) * sizeof(*ids));
		memcpy(ids + n_top, jobs, n_jobs * sizeof(*ids));
	}
	a->has_listed = true;
	a->inherited = ids;
	a->n_inherited = n_top + n_jobs;
}

/* Start the timers of up to SLICE keys that this node already held at startup. */
static void start_inherited_timers(struct tree *t)
{
	struct abandoned *a = t->abandoned;

	if (!a->has_listed)
		list_inherited_keys(a, t->ring);
	for (size_t i = 0; i < SLICE && a->n_inherited > 0; i++)
		restart_timers(t, a->inherited[--a->n_inherited]);
	if (a->n_inherited == 0) {
		free(a->inherited);
		a->inherited = NULL;
	}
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

/* Return whether a file of key is locked. Locks of users with only read permission
 * are ignored, because those users cannot be working on the key. */
static bool is_locked(const struct tree *t, const struct ring_key *key)
{
	const uint64_t locks[] = {tree_ino_of(TREE_KEYS, key->id),
				  tree_ino_of(TREE_ATTEMPT, key->id)};
	const struct handle *h = NULL;

	for (size_t i = 0; i < sizeof(locks) / sizeof(locks[0]); i++)
		while ((h = tree_lock_next_holder(t, locks[i], h)) != NULL)
			if (!h->is_reader)
				return true;
	return false;
}

static bool is_abandoned(struct tree *t, enum rule rule,
			 const struct ring_key *key)
{
	if (!holding_is_shown(t, key) || is_being_changed(t, key))
		return false;
	bool is_for_worker =
		key->flags & RING_FLAG_DISPATCHED || worker_has_key(t, key);

	if (rule == RULE_RECOVER_AFTER)
		return !is_for_worker && !is_locked(t, key);
	/* A key that is reserved for a worker cannot miss a heartbeat before the
	 * worker has started on it. */
	return !is_for_worker || tree_has_worker(t, key);
}

static struct ring_op make_give_back_op(enum rule rule,
					const struct ring_key *key)
{
	bool is_timeout = rule == RULE_HEARTBEAT;
	const char *why =
		is_timeout
			? "it missed its heartbeat: no write or touch in time"
			: "it was abandoned: no lock and no change for "
			  "--recover-after";

	return (struct ring_op){
		.type = RING_GIVE,
		.name = key->name,
		.id = key->id,
		.token = key->token,
		.note = why,
		.note_len = (uint32_t)strlen(why),
		.as_owner = true,
		.args.outcome = is_timeout ? RING_OUTCOME_TIMEOUT : 0,
		.args.cause = is_timeout ? RING_CAUSE_TIMEOUT : 0,
	};
}

static size_t count_given_back(const struct ring_request *request,
			       enum ring_cause cause)
{
	size_t n = 0;

	for (size_t i = 0; request->rc == 0 && i < request->n_ops; i++)
		n += request->ops[i].rc == 0 &&
		     request->ops[i].args.cause == cause;
	return n;
}

static void on_given_back(struct ring_request *request)
{
	size_t n = count_given_back(request, RING_CAUSE_TIMEOUT);

	if (n > 0)
		log_info(n == 1 ? "%zu attempt missed its heartbeat"
				: "%zu attempts missed their heartbeats",
			 n);
	n = count_given_back(request, RING_CAUSE_NONE);
	if (n > 0)
		log_info(
			n == 1 ? "gave back %zu abandoned key (--recover-after)"
			       : "gave back %zu abandoned keys "
				 "(--recover-after)",
			n);
	request->n_ops = 0;
}

static struct timer *first_due_timer(const struct abandoned *a)
{
	struct timer **first = (struct timer **)heap_first(&a->timers);

	return first != NULL && (*first)->due_ms <= a->elapsed_ms ? *first
								  : NULL;
}

/* Reschedule a timer that is due. If its key is abandoned, add an operation to the
 * request that gives the key back. */
static void handle_due_timer(struct tree *t, struct timer *timer)
{
	struct abandoned *a = t->abandoned;
	struct ring_request *r = &a->request;
	const struct ring_key *key = ring_find_id(t->ring, timer->id);

	if (a->outage_ms + timer->period_ms > a->elapsed_ms) {
		timer->due_ms = a->outage_ms + timer->period_ms;
		heap_replace(&a->timers, &earliest_first, timer->at,
			     (const void *)&timer);
		return;
	}
	if (key != NULL && key->token == timer->token &&
	    is_abandoned(t, timer->rule, key)) {
		r->ops = xgrown(r->ops, r->n_ops, &a->cap_ops, sizeof(*r->ops));
		r->ops[r->n_ops++] = make_give_back_op(timer->rule, key);
	}
	restart_timer(t, timer->rule, timer->id);
}

/* Handle up to SLICE due timers, and give back the abandoned keys in one request. */
static void expire_timers(struct tree *t, uint64_t now_ms)
{
	struct abandoned *a = t->abandoned;

	a->request = (struct ring_request){.ops = a->request.ops,
					   .cb = on_given_back};
	for (size_t i = 0; i < SLICE && first_due_timer(a) != NULL; i++)
		handle_due_timer(t, first_due_timer(a));
	if (a->request.n_ops > 0)
		ring_submit(t->ring, now_ms, &a->request);
}

static bool has_due_work(const struct tree *t)
{
	const struct abandoned *a = t->abandoned;

	return !abandoned_is_busy(t) && !t->is_held &&
	       (a->n_inherited > 0 || first_due_timer(a) != NULL);
}

static void advance_timers(struct tree *t, uint64_t now_ms)
{
	struct abandoned *a = t->abandoned;
	struct ring_status status;

	a->elapsed_ms = active_time_ms(a, now_ms);
	a->ticked_ms = now_ms;
	ring_status(t->ring, &status);
	if (status.is_shown || a->has_listed)
		start_inherited_timers(t);
	/* With a full disk, writes and touches are refused, too. */
	if (!status.is_shown || !status.has_quorum ||
	    status.health == RING_FULL) {
		a->outage_ms = a->elapsed_ms;
		a->writable_ms = now_ms;
	}
	if (has_due_work(t))
		expire_timers(t, now_ms);
}

/* ---- Idle times ---- */

static uint64_t held_ms(const struct tree *t, const struct ring_key *key)
{
	uint64_t log_ms = ring_log_ms(t->ring);

	return log_ms - least(key->since_ms, log_ms);
}

static struct activity *find_activity(const struct abandoned *a, uint64_t id)
{
	struct activity *last = NULL;

	HASH_FIND(hh, a->activities, &id, sizeof(id), last);
	return last;
}

/* Record that the key id is active now, or forget it if it is not held here. */
static void record_activity(struct tree *t, uint64_t id)
{
	struct abandoned *a = t->abandoned;
	const struct ring_key *key = ring_find_id(t->ring, id);
	struct activity *last = find_activity(a, id);

	if (!holding_is_assigned(t, key) || held_ms(t, key) < BEGIN_MS) {
		if (last != NULL)
			HASH_DEL(a->activities, last);
		free(last);
		return;
	}
	if (last == NULL) {
		last = xcalloc(1, sizeof(*last));
		last->id = id;
		HASH_ADD(hh, a->activities, id, sizeof(last->id), last);
	}
	last->at_ms = boot_ms();
}

uint64_t abandoned_idle_ms(struct tree *t, const struct ring_key *key)
{
	const struct abandoned *a = t->abandoned;
	const struct activity *last = find_activity(a, key->id);
	uint64_t since_ms =
		most(a->writable_ms, last != NULL ? last->at_ms : 0);

	return is_abandoned(t, RULE_RECOVER_AFTER, key)
		       ? least(boot_ms() - since_ms, held_ms(t, key))
		       : 0;
}

/* ---- Callbacks of owned/ ---- */

void abandoned_on_activity(struct tree *t, uint64_t id)
{
	record_activity(t, id);
	restart_timers(t, id);
}

void abandoned_init(struct tree *t)
{
	t->abandoned = xcalloc(1, sizeof(*t->abandoned));
	t->abandoned->writable_ms = boot_ms();
}

void abandoned_finish(struct tree *t)
{
	struct abandoned *a = t->abandoned;

	for (enum rule rule = 0; rule < N_RULES; rule++)
		HASH_FREE_ALL(a->by_id[rule]);
	HASH_FREE_ALL(a->activities);
	heap_finish(&a->timers);
	free(a->request.ops);
	free(a->inherited);
	free(a);
}

void abandoned_on_change(struct tree *t, const struct ring_change *change)
{
	bool was_owned = change->before & 1U << RING_VIEW_OWNED;
	bool is_owned = change->after & 1U << RING_VIEW_OWNED;

	if (was_owned != is_owned || (is_owned && change->note))
		abandoned_on_activity(t, change->key->id);
}

void abandoned_on_unlock(struct tree *t, const struct handle *h, uint64_t ino)
{
	if (t->draining || h->is_reader ||
	    (tree_dir_of(t, ino) != t->dirs[TREE_KEYS] &&
	     tree_dir_of(t, ino) != t->dirs[TREE_ATTEMPT]))
		return;
	record_activity(t, tree_node(t, ino).id);
	restart_timer(t, RULE_RECOVER_AFTER, tree_node(t, ino).id);
}

uint64_t abandoned_tick(struct tree *t, uint64_t now_ms)
{
	const struct abandoned *a = t->abandoned;

	if (t->draining)
		return UINT64_MAX;
	if (now_ms >= a->ticked_ms + TICK_MS || !a->has_listed ||
	    has_due_work(t))
		advance_timers(t, now_ms);
	if (has_due_work(t))
		return now_ms;
	return a->timers.n > 0 ? a->ticked_ms + TICK_MS : UINT64_MAX;
}

bool abandoned_is_busy(const struct tree *t)
{
	return t->abandoned->request.n_ops > 0;
}
