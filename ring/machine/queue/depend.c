/* SPDX-License-Identifier: MIT */
/* Dependencies between keys.
 *
 * A key's record lists what it waits for: single keys, by id, and barriers. A
 * barrier stands for all keys of a queue up to some id. A dependency is open
 * while any key that it covers is unfinished, so the records alone determine
 * whether a key may start. Below feature level 5, dependencies are always older
 * than the key, which rules out cycles. From level 5 on, graph.c detects
 * cycles.
 *
 * From feature level 4 on, a key keeps its dependencies as long as it exists,
 * so they apply to every run: retrying a dependency reopens it. A dependent
 * that is already ready is not linked, and is only blocked when its turn comes
 * (schedule_block()).
 *
 * While a key is blocked or being submitted, it is linked to its dependencies,
 * and is notified when they change (waiters.c, sweep.c).
 *
 * A key that was parked because a dependency was cancelled is suspended. It
 * stays linked until none of its dependencies is cancelled any more, or one is
 * discarded. */
#include "ring/machine/queue/depend_impl.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "gossip/base/util.h"

/* The error of a private key no longer names a key of another private queue. */
#define HIDE_FOREIGN_NAMES_LEVEL 11
/* A stored failure has at most this many bytes of its queue's name. */
#define FAILURE_QUEUE_MAX 60

/* Waiters to notify per log entry. Each changed dependency notifies at least
 * one, even beyond this limit. */
#define NOTIFY_MAX 4096

/* Return the unfinished key that the dependency t waits for, or NULL. If t is
 * on a whole queue, return the oldest such key. */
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

static bool is_target_unsatisfied(const struct machine *k, struct target t,
				  enum wait wait)
{
	if (is_barrier(t))
		return depend_frontiers(queue_at(k, t.queue)).at[wait] <= t.id;
	const struct ring_key *key = blocker_of(k, t);

	return key != NULL &&
	       (wait == WAIT_SUCCESS || slot_of(key)->stage == STAGE_CANCELLED);
}

/* ---- A key that waits ---- */

/* Return the most severe failure among the dependencies of key. Its `why` is
 * NULL if none has failed. */
static struct failure worst_failure(const struct machine *k,
				    const struct ring_key *key)
{
	const struct after *a = key_after(key);
	const struct dependency *worst = NULL;

	for (uint32_t i = 0; a != NULL && a->is_linked && i < a->n; i++) {
		const struct dependency *d = a->edges[i].on;
		const struct failure discard =
			sweep_pending_discard(k, d->target);

		if (discard.why != NULL && !has_failed(d, WAIT_RETRY))
			return discard;
		if (has_failed(d, a->wait) &&
		    (worst == NULL || d->loss > worst->loss))
			worst = d;
	}
	if (worst == NULL)
		return (struct failure){0};
	return (struct failure){worst->why, strlen(worst->why), worst->cause,
				worst->loss, worst->n_public};
}

const char *depend_failure(const struct machine *k, const struct ring_key *key,
			   enum loss *loss)
{
	const struct failure f = worst_failure(k, key);

	if (f.why != NULL)
		*loss = f.loss;
	return f.why;
}

/* Below feature level 6, a failure is stored only as a message that ends with
 * ": QUEUE/ITEM". If that queue is private or no longer exists, write the
 * message to out without ITEM. Otherwise leave out unchanged. */
static void redact_legacy_failure(const struct machine *k, const char *why,
				  char out[RING_ERROR_MAX + 1])
{
	const char *colon = strstr(why, ": ");
	const char *queue = colon != NULL ? colon + strlen(": ") : why;
	size_t len = strcspn(queue, "/");
	const struct queue *q = len > 0 ? queue_named(k, queue, len) : &k->top;

	if (q == NULL || ring_queue_is_private(&q->pub))
		(void)snprintf(out, RING_ERROR_MAX + 1, "%.*s/%s",
			       (int)(queue + len - why), why,
			       q != NULL ? "(private)" : "...");
}

/* Return whether f is certain to have happened in q. The failed key may be gone, and
 * then only the stored ": QUEUE/ITEM" identifies its queue. */
static bool is_failure_in(const struct failure *f, const struct ring_queue *q)
{
	const char *colon = strstr(f->why, ": ");
	const char *queue = colon != NULL ? colon + strlen(": ") : "";
	size_t len = strlen(q->name);

	return len < FAILURE_QUEUE_MAX && strncmp(queue, q->name, len) == 0 &&
	       queue[len] == '/';
}

void depend_explain(const struct machine *k, const struct ring_key *key,
		    char out[RING_ERROR_MAX + 1])
{
	const struct failure f = worst_failure(k, key);
	const struct ring_queue *q = &queue_of(k, key)->pub;

	assert(f.why != NULL);
	(void)snprintf(out, RING_ERROR_MAX + 1, "%s", f.why);
	if (k->level < RING_LEVEL_1_3 ||
	    (ring_queue_is_private(q) &&
	     (k->level < HIDE_FOREIGN_NAMES_LEVEL || is_failure_in(&f, q))))
		return;
	if (f.n_public == 0)
		redact_legacy_failure(k, f.why, out);
	else if (f.n_public < f.len)
		(void)snprintf(out, RING_ERROR_MAX + 1, "%.*s(private)",
			       f.n_public, f.why);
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

static bool has_failed_dependency(const struct machine *k,
				  const struct ring_key *key)
{
	enum loss loss;

	return depend_failure(k, key, &loss) != NULL;
}

bool depend_must_wait(const struct machine *k, const struct ring_key *key)
{
	return has_failed_dependency(k, key) || first_blocker(k, key) != NULL;
}

/* Return whether all dependencies of key are satisfied, or one has failed. */
bool depend_is_decided(const struct machine *k, const struct ring_key *key)
{
	const struct after *a = key_after(key);

	for (uint32_t i = 0; a != NULL && i < a->n; i++)
		if (a->edges[i].on->is_open[a->wait] ||
		    (k->sweeps != NULL &&
		     is_target_unsatisfied(k, a->edges[i].target, a->wait)))
			return has_failed_dependency(k, key);
	return true;
}

void depend_unlink(struct machine *k, struct ring_key *key)
{
	struct after *a = key_after(key);

	if (a == NULL || !a->is_linked)
		return;
	for (struct edge *e = a->edges; e < a->edges + a->n; e++)
		waiters_remove(k, e, a->wait);
	a->is_linked = false;
	a->n_open = a->n_failed = 0;
}

static struct dependency *find_or_create_dependency(struct machine *k,
						    struct target t)
{
	struct dependency *d = dependency_find(k, t);

	if (d != NULL)
		return d;
	d = dependency_create(k, t);
	for (enum wait wait = 0; wait < N_WAITS; wait++)
		d->is_open[wait] =
			is_barrier(t) ? sweep_frontier(k, t.queue, wait) <= t.id
				      : is_target_unsatisfied(k, t, wait);
	return d;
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
		e->on = find_or_create_dependency(k, e->target);
		waiters_add(k, e, wait);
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
	graph_add(k, key);
}

void depend_on_met(struct machine *k, struct ring_key *key)
{
	if (k->level < RING_LEVEL_1_2)
		depend_set(k, key, NULL);
	key->flags &= (uint8_t)~RING_FLAG_SUSPENDED;
}

/* ---- Parsing dependencies ---- */

/* Parse the dependency "KEY", "QUEUE/KEY" or "QUEUE/" into *out. waiter is the
 * dependent key, or NULL if it is about to be created, and `own` is its queue.
 *
 * "QUEUE/" covers the keys that are older than waiter. It also covers the newer
 * ones if it names another queue and waiter is fully submitted or was replaced. */
static int resolve_target(const struct machine *k, const struct queue *own,
			  const struct ring_key *waiter, const char *text,
			  struct target *out)
{
	const char *slash = strchr(text, '/');
	const char *name = slash != NULL ? slash + 1 : text;
	const struct queue *q = own;
	uint64_t waiter_id = waiter != NULL ? waiter->id : k->token + 1;
	bool allows_newer = k->level >= RING_LEVEL_1_3;

	if (slash != NULL)
		q = slash == text
			    ? &k->top
			    : queue_named(k, text, (size_t)(slash - text));
	if (q == NULL)
		return -ESRCH;
	if (name[0] == '\0') {
		*out = (struct target){.queue = q->pub.id,
				       .id = least(q->newest, waiter_id - 1)};
		if (slash == NULL || q == &k->top)
			return -EINVAL;
		bool is_new = waiter == NULL ||
			      (waiter->submitting &&
			       ring_key_first_token(waiter) == waiter->id);

		if (is_new || q == own || q->newest <= waiter_id)
			return 0;
		out->id = q->newest;
		return allows_newer ? 0 : -ELOOP;
	}
	const struct ring_key *key =
		machine_find_in(k, q->pub.id, name, strlen(name));

	if (key == NULL ||
	    (k->level >= RING_LEVEL_1_2 && ring_key_is_closed(key)))
		return -ESRCH;
	*out = (struct target){.id = key->id};
	return key->id < waiter_id || allows_newer ? 0 : -ELOOP;
}

int depend_parse(struct machine *k, const struct queue *q,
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
		rc = resolve_target(k, q, key, at, &a->edges[i].target);
	if (rc == 0 && key != NULL && graph_has_cycle(k, key, a))
		rc = -ELOOP;
	if (rc != 0)
		free(a);
	else
		*out = a;
	return rc;
}

/* ---- A key that others wait for ---- */

void depend_on_change(struct machine *k, const struct ring_key *key,
		      enum wait wait, struct frontiers before)
{
	struct dependency *d =
		dependency_find(k, (struct target){.id = key->id});

	if (d != NULL)
		dependency_set_open(k, d, wait,
				    is_target_unsatisfied(k, d->target, wait));
	if (key->queue != RING_TOP)
		sweep_on_frontier(k, key->queue, wait, before.at[wait]);
}

void depend_fail(struct machine *k, const struct ring_key *key, enum loss loss)
{
	struct dependency *d =
		dependency_find(k, (struct target){.id = key->id});
	char why[RING_ERROR_MAX + 1];

	if (d == NULL && k->n_barriers == 0 && k->move == NULL)
		return;
	const struct ring_queue *q = &queue_of(k, key)->pub;
	int item_at =
		snprintf(why, sizeof(why), RING_ERROR_DEPENDENCY "%s: %.*s/",
			 loss == LOSS_CANCELLED	   ? "cancelled"
			 : ring_key_is_closed(key) ? "skipped"
						   : "discarded",
			 FAILURE_QUEUE_MAX, q->name);

	(void)snprintf(why + item_at, sizeof(why) - (size_t)item_at, "%.160s",
		       ring_key_item(key));
	struct failure f = {why, strlen(why), key->id, loss, 0};

	if (k->level >= RING_LEVEL_1_4)
		f.n_public =
			(uint8_t)(ring_queue_is_private(q) ? (size_t)item_at
							   : f.len);
	if (d != NULL)
		dependency_fail(k, d, &f);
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

bool machine_is_resuming(const struct machine *k, const struct ring_key *key)
{
	if (!key_is_suspended(key) || has_failed_dependency(k, key))
		return false;
	const struct after *a = key_after(key);

	for (uint32_t i = 0; i < a->n; i++)
		if (is_target_unsatisfied(k, a->edges[i].target, WAIT_RETRY))
			return false;
	return true;
}

/* Return whether key is blocked, and is not about to be parked because of a
 * failed dependency. */
static bool stays_blocked(const struct machine *k, const struct ring_key *key)
{
	return slot_of(key)->stage == STAGE_BLOCKED &&
	       !has_failed_dependency(k, key);
}

/* Return whether key waits for a parked key. Follows the first open dependency
 * of each key until it reaches a key that is not blocked. The result is cached
 * in the keys on the path, so a long chain is walked only once. */
static bool is_stuck(struct machine *k, struct ring_key *key)
{
	struct ring_key *end = key;

	while (end != NULL && stays_blocked(k, end) &&
	       key_after(end)->walk != k->n_walks)
		end = first_blocker(k, end);
	bool result =
		end != NULL &&
		(stays_blocked(k, end) ? key_after(end)->is_stuck
				       : end->state == RING_PARKED &&
						 !machine_is_resuming(k, end));

	for (; key != end && key != NULL; key = first_blocker(k, key)) {
		key_after(key)->walk = k->n_walks;
		key_after(key)->is_stuck = result;
	}
	return result;
}

static bool is_blocked_by_parked_key(const struct machine *k,
				     const struct dependency *d)
{
	const struct ring_key *key = blocker_of(k, d->target);

	return key != NULL && key->state == RING_PARKED &&
	       has_waiters(d, WAIT_SUCCESS) && !has_failed(d, WAIT_SUCCESS);
}

/* Return false if no key can be waiting for a parked key. This check usually
 * saves visiting all n blocked keys. */
static bool may_be_stuck(const struct machine *k, size_t n)
{
	size_t n_parked = 0;

	for (const struct queue *q = &k->top; q != NULL; q = queue_next(k, q))
		n_parked += q->pub.n_parked;
	if (n_parked == 0 || HASH_COUNT(k->awaited) + k->n_barriers > n)
		return n_parked > 0;
	for (const struct dependency *d = k->awaited; d != NULL; d = d->hh.next)
		if (is_blocked_by_parked_key(k, d))
			return true;
	for (size_t i = 0; i < k->n_barriers; i++)
		if (is_blocked_by_parked_key(k, barrier_at(k, i)))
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

/* ---- All dependencies ---- */

/* Propagate changes of dependencies to the waiting keys, once per log entry. */
void depend_tell(struct machine *k)
{
	graph_clear_cache(k);
	sweep_run(k);
	waiters_notify(k, k->level >= RING_LEVEL_1_2 ? NOTIFY_MAX : SIZE_MAX);
}

bool depend_load_end(struct machine *k, const struct ids *keys)
{
	for (uint32_t i = 0; i < keys->n; i++) {
		struct ring_key *key = machine_find_id(k, keys->at[i]);

		if (key_after(key) == NULL)
			continue;
		graph_add(k, key);
		depend_link(k, key);
		index_restage(k, key);
	}
	return waiters_load(k);
}

void depend_finish(struct machine *k)
{
	graph_clear_cache(k);
	sweep_finish(k);
	dependencies_finish(k);
}
