/* SPDX-License-Identifier: MIT */
/* Finds out why a ready key does not start (ring/obstacle.h). It reads only the
 * state machine, so any node can answer. */
#include "ring/machine/machine_impl.h"

#include "gossip/base/duration.h"
#include "gossip/base/util.h"
#include "ring/machine/queue/depend_impl.h"

#define SAMPLE_KEYS  1024  /* waiting keys to examine, on all nodes together */
#define LOOKUPS_MAX  32768 /* running keys and dependencies, for one answer */
#define RESERVED_MS  5000 /* a worker starts or returns a key within this time */
#define LEASE_LOSSES 3	  /* in a row; fewer are probably separate accidents */

struct search {
	const struct machine *k;
	const struct queue *q;
	uint64_t now_ms, now_us;
	uint64_t before_us; /* ignore obstacles that began later */
	size_t n_lookups;
	struct ring_obstacle found;
};

/* Return when the last attempt of key ended. The history is preferred to
 * key->since_us, which is also reset when the key is returned or delayed. */
static uint64_t last_ended_us(const struct ring_key *key)
{
	const struct ring_extra *x = key->extra;

	return x != NULL && x->n_history > 0
		       ? x->history[x->n_history - 1].ended_us
		       : key->since_us;
}

static bool is_found(const struct search *s)
{
	return s->found.kind != RING_OBSTACLE_NONE;
}

/* Keep the first obstacle that is old enough. */
static void record_obstacle(struct search *s, enum ring_obstacle_kind kind,
			    const struct ring_key *key, uint64_t since_us)
{
	if (!is_found(s) && since_us < s->before_us)
		s->found = (struct ring_obstacle){kind, key, NULL, since_us};
}

/* ---- Last attempts ---- */

/* Return whether `work` may be holding key without running it. In a queue,
 * `work` holds a key that it must defer for a few seconds, returns the key, and
 * receives it again. */
static bool may_be_deferred(const struct search *s, const struct ring_key *key)
{
	return key->state == RING_HELD && key->flags & RING_FLAG_DISPATCHED &&
	       ring_key_supervision(key) != RING_UNSUPERVISED &&
	       key->reason == RING_GIVEN_BACK &&
	       s->q->staffing.returned_us > last_ended_us(key) &&
	       s->now_ms < key->since_ms + RESERVED_MS;
}

/* Return whether `work` delays key, whose last attempt crashed, until `running`
 * ends. Keep this in step with has_conflicting_job() in fs/cli/work/core.c. */
static bool must_wait_for_running(const struct search *s,
				  const struct ring_key *running,
				  const struct ring_key *key)
{
	if (queue_is_spread(s->q) &&
	    s->now_ms >= running->since_ms + RING_SHARD_STABLE_MS)
		return false;
	return running->queue == key->queue && !ring_key_is_once(running) &&
	       ring_key_supervision(running) != RING_UNSUPERVISED &&
	       ring_cause_is_crash(running->cause) &&
	       !may_be_deferred(s, running) &&
	       (!fail_has_spare(s->k, running) || !fail_has_spare(s->k, key));
}

static void check_running_keys(struct search *s, const struct ring_key *key,
			       uint32_t node)
{
	const struct node *n = node_at(s->k, node);
	const struct ids *ids = key->queue == RING_TOP ? &n->held : &n->jobs;

	for (uint32_t i = 0;
	     i < ids->n && !is_found(s) && s->n_lookups++ < LOOKUPS_MAX; i++) {
		const struct ring_key *other =
			machine_find_id(s->k, ids->at[i]);

		if (!must_wait_for_running(s, other, key))
			continue;
		record_obstacle(s, RING_OBSTACLE_LAST_ATTEMPT, key,
				most(other->since_us, last_ended_us(key)));
		s->found.ahead = is_found(s) ? other : NULL;
	}
}

static void check_last_attempt(struct search *s, const struct ring_key *key)
{
	if (!ring_cause_is_crash(key->cause))
		return;
	if (key->holder != RING_NONE) {
		check_running_keys(s, key, key->holder);
		return;
	}
	for (const struct load *l = s->q->loads; l != NULL; l = l->hh.next)
		if (l->n_held > 0)
			check_running_keys(s, key, l->node);
}

/* ---- Nodes that may not run the key ---- */

/* With claims=owner, check whether the key's owner lacks a worker. The log does
 * not show a worker that is between two keys, so the obstacle begins no earlier
 * than the end of the node's last key. */
static void check_owner_has_worker(struct search *s, const struct ring_key *key)
{
	const struct node *n = node_at(s->k, key->holder);
	const struct load *load = NULL;

	if (n == NULL || s->k->settings.claims != RING_CLAIMS_OWNER)
		return;
	HASH_FIND(hh, s->q->loads, &key->holder, sizeof(key->holder), load);
	if (load == NULL && n->releasing.n == 0)
		record_obstacle(
			s, RING_OBSTACLE_OWNER, key,
			most(key->since_us + key->backoff_ms * UINT64_C(1000),
			     n->worked_us));
}

/* Check whether the queue has idle workers, but gives keys to none of them. */
static void check_idle_workers(struct search *s, const struct ring_key *key)
{
	if (demand_next(s->k, s->q, NULL) != NULL)
		return;
	for (const struct demand *d = s->q->demands; d != NULL; d = d->next)
		if (!suspect_is_shut(s->k, s->q, d->user.node))
			record_obstacle(s, RING_OBSTACLE_DISK, key,
					key->since_us);
}

static void check_space(struct search *s, const struct ring_key *key)
{
	if (key_needs_space(key) &&
	    (key->holder != RING_NONE
		     ? machine_lacks_space_for(s->k, key, key->holder)
		     : space_is_short(s->k)))
		record_obstacle(s, RING_OBSTACLE_DISK, key, last_ended_us(key));
}

/* ---- Keys and queues ---- */

static bool is_backing_off(const struct search *s, const struct ring_key *key)
{
	return key->state == RING_OFFERED && key->backoff_ms > 0 &&
	       s->now_ms < key->since_ms + key->backoff_ms;
}

static bool is_ready(const struct search *s, const struct ring_key *key)
{
	const struct ring_key *ahead = NULL;

	return key->state == RING_OFFERED && !key->submitting &&
	       !ring_key_is_once(key) && !is_backing_off(s, key) &&
	       queue_may_start(s->k, s->q) &&
	       machine_hold(s->k, key, &ahead) == RING_HOLD_NONE;
}

static void check_key(struct search *s, const struct ring_key *key)
{
	if (slot_of(key)->stage == STAGE_NO_SPACE &&
	    queue_may_start(s->k, s->q)) {
		check_space(s, key);
	} else if (may_be_deferred(s, key)) {
		check_last_attempt(s, key);
	} else if (is_ready(s, key)) {
		check_space(s, key);
		check_last_attempt(s, key);
		check_idle_workers(s, key);
		check_owner_has_worker(s, key);
	}
}

struct ring_obstacle machine_key_obstacle(const struct machine *k,
					  const struct ring_key *key,
					  uint64_t now_ms)
{
	struct search s = {.k = k,
			   .q = queue_of(k, key),
			   .now_ms = now_ms,
			   .before_us = UINT64_MAX};

	check_key(&s, key);
	if (exclusion_is_waiting(key))
		record_obstacle(&s, RING_OBSTACLE_ELSEWHERE, key,
				last_ended_us(key));
	if (is_backing_off(&s, key))
		record_obstacle(&s, RING_OBSTACLE_BACKOFF, key, key->since_us);
	for (const struct demand *d = s.q->demands; d != NULL; d = d->next)
		if (suspect_is_barred(s.q, d->user.node) && is_ready(&s, key))
			record_obstacle(&s, RING_OBSTACLE_BARRED, key,
					key->since_us);
	return s.found;
}

/* Examine keys from both ends of a list. */
static void check_list(struct search *s, const struct ids *ids, size_t most,
		       void (*check)(struct search *, const struct ring_key *))
{
	for (size_t i = 0; i < least(ids->n, most) && !is_found(s); i++) {
		size_t at = i % 2 == 0 ? i / 2 : ids->n - 1 - i / 2;
		const struct ring_key *key = machine_find_id(s->k, ids->at[at]);

		if (key->queue == s->q->pub.id)
			check(s, key);
	}
}

static void check_releasing(struct search *s, const struct ids *releasing)
{
	const struct ring_key *key = order_first(s->k, releasing);

	if (key != NULL)
		record_obstacle(s, RING_OBSTACLE_RELEASE, key,
				order_asked_us(key));
}

/* Shards do not end, so a busy worker will not become free for key, which may be
 * NULL. The time for which the policy held all keys back does not count. */
static void check_shard(struct search *s, const struct ring_key *key)
{
	if (key != NULL && queue_is_spread(s->q) && s->q->pub.n_idle == 0 &&
	    is_ready(s, key))
		record_obstacle(s, RING_OBSTACLE_NO_WORKER, key,
				staffing_waits_since_us(s->q, key, s->now_us));
}

/* The failed attempts at the end of a key's history. */
struct streak_of_failures {
	unsigned n;
	uint64_t first_us; /* when the first one ended */
};

/* While key runs, it may have recovered, so only the time up to its last failure
 * counts. A streak that fills the history has no known start, and is always reported. */
static void record_streak(struct search *s, enum ring_obstacle_kind kind,
			  const struct ring_key *key,
			  struct streak_of_failures streak)
{
	if (ring_key_is_running(key))
		streak.first_us +=
			s->now_us - least(last_ended_us(key), s->now_us);
	else if (key->backoff_ms == 0 && key->state != RING_OFFERED)
		return;
	record_obstacle(s, kind, key,
			streak.n < RING_HISTORY_MAX - 1 ? streak.first_us : 0);
}

static void check_failures(struct search *s, const struct ring_key *key)
{
	struct streak_of_failures streak = {0};

	streak.n = fail_streak(s->k, key, s->now_ms, &streak.first_us);
	if (streak.n >= 2)
		record_streak(s, RING_OBSTACLE_FAILING, key, streak);
}

static bool has_lost_lease(const struct ring_attempt *attempt)
{
	const struct ring_evidence e = {.history = attempt, .n_history = 1};

	return ring_judge(&e).cause == RING_CAUSE_LEASE_LOST;
}

/* A lost lease uses up no attempt, so such a job is never parked. It has recovered once
 * it has run for a minute longer than twice the longest attempt that it has lost. */
static void check_lease_losses(struct search *s, const struct ring_key *key)
{
	struct streak_of_failures streak = {0};
	uint64_t longest_us = 0;

	if (key->cause != RING_CAUSE_LEASE_LOST || key->extra == NULL)
		return;
	for (size_t i = key->extra->n_history; i-- > 0; streak.n++) {
		const struct ring_attempt *a = &key->extra->history[i];

		if (!has_lost_lease(a))
			break;
		streak.first_us = a->ended_us;
		longest_us = most(longest_us, a->ended_us - least(a->began_us,
								  a->ended_us));
	}
	bool has_recovered =
		ring_key_is_running(key) &&
		s->now_ms >= key->since_ms + MINUTE_MS + 2 * longest_us / 1000;

	if (streak.n >= LEASE_LOSSES && !has_recovered)
		record_streak(s, RING_OBSTACLE_LEASE, key, streak);
}

/* The list of all keys begins with old ones, which are the most likely to have run. */
static void check_jobs(struct search *s)
{
	if (s->q->pub.n_failed == 0 || queue_is_spread(s->q) ||
	    ring_queue_is_halted(&s->q->pub))
		return;
	check_list(s, &s->q->stages[STAGE_BACKOFF], SAMPLE_KEYS,
		   check_lease_losses);
	check_list(s, &s->q->all, SAMPLE_KEYS, check_lease_losses);
}

/* Return false if key waits for its backoff while a worker may be idle. The log does
 * not show the idle workers of the top level. */
static bool needs_busy_worker(const struct search *s,
			      const struct ring_key *key)
{
	if (key->queue == RING_TOP)
		return !is_backing_off(s, key);
	return slot_of(key)->stage != STAGE_BACKOFF ||
	       s->q->pub.n_idle + s->q->pub.n_watching == 0;
}

/* While a job runs, it may be about to succeed, so only the time up to the last failure
 * counts. After an outage, jobs that only wait for a busy worker are not failing.
 * A batch reports its failures to its caller. */
static void check_outage(struct search *s)
{
	const struct queue *q = s->q;
	const struct outage_job *job = outage_find(s->k, q, s->now_ms);

	if (job == NULL || q->pub.is_batch || queue_is_spread(q) ||
	    ring_queue_is_halted(&q->pub))
		return;
	const struct ring_key *key = machine_find_id(s->k, job->id);
	uint64_t since_us = job->since_us;

	if (q->pub.n_running + q->staffing.n_taken > 0) {
		if (outage_seems_over(q, s->now_us, s->before_us) &&
		    needs_busy_worker(s, key))
			return;
		since_us += s->now_us - least(q->outage.failure_us, s->now_us);
	}
	record_obstacle(s, RING_OBSTACLE_OUTAGE, key, since_us);
}

/* Return a cancelled key that the dependency t covers, or NULL. */
static const struct ring_key *find_cancelled(const struct machine *k,
					     struct target t)
{
	const struct queue *q = queue_at(k, t.queue);
	const struct ring_key *key = NULL;

	if (t.queue == RING_TOP)
		key = machine_find_id(k, t.id);
	else if (q != NULL)
		key = order_first(k, &q->stages[STAGE_CANCELLED]);
	return key != NULL && key->id <= t.id &&
			       slot_of(key)->stage == STAGE_CANCELLED
		       ? key
		       : NULL;
}

/* A cancellation parks only the keys that are blocked at that moment. */
static void check_dependencies(struct search *s, const struct ring_key *key)
{
	const struct after *a = key_after(key);

	for (uint32_t i = 0; i < a->n && s->n_lookups++ < LOOKUPS_MAX; i++) {
		const struct ring_key *other =
			find_cancelled(s->k, a->edges[i].target);

		if (other != NULL)
			record_obstacle(s, RING_OBSTACLE_CANCELLED, key,
					most(key->since_us, other->since_us));
	}
}

static void check_waiters(struct search *s, const struct waiters *w)
{
	for (uint32_t i = 0; !is_found(s) && s->n_lookups++ < LOOKUPS_MAX;
	     i++) {
		const struct ring_key *key = waiters_at(w, i);

		if (key == NULL)
			return;
		if (key->queue == s->q->pub.id &&
		    slot_of(key)->stage == STAGE_BLOCKED)
			check_dependencies(s, key);
	}
}

/* If the queue has too many blocked keys to examine, also search from the other side:
 * among the keys of all queues that wait for a cancelled key. */
static void check_blocked_keys(struct search *s)
{
	const struct ids *blocked = &s->q->stages[STAGE_BLOCKED];

	check_list(s, blocked, SAMPLE_KEYS, check_dependencies);
	if (blocked->n <= SAMPLE_KEYS && s->n_lookups < LOOKUPS_MAX)
		return;
	s->n_lookups = 0;
	for (const struct dependency *d = s->k->stalled;
	     d != NULL && !is_found(s) && s->n_lookups < LOOKUPS_MAX;
	     d = d->next_stalled)
		check_waiters(s, &d->waiters[WAIT_SUCCESS]);
}

static void check_top_level(struct search *s)
{
	for (uint32_t i = 0; i < s->k->n_nodes; i++)
		check_releasing(s, &s->k->nodes[i]->releasing);
	check_list(s, &s->q->stages[STAGE_OPEN], SAMPLE_KEYS, check_key);
	for (uint32_t i = 0; i < s->k->n_nodes; i++)
		check_list(s, &s->k->nodes[i]->offered,
			   SAMPLE_KEYS / s->k->n_nodes + 1, check_key);
}

static void check_queue(struct search *s)
{
	const struct ring_key *next = groups_next(s->k, s->q);

	check_releasing(s, &s->q->releasing);
	if (next != NULL)
		check_key(s, next);
	if (queue_is_spread(s->q) && !ring_queue_is_halted(&s->q->pub)) {
		check_list(s, &s->q->stages[STAGE_BACKOFF], SAMPLE_KEYS,
			   check_failures);
		check_list(s, &s->q->all, SAMPLE_KEYS, check_failures);
	}
	check_shard(s, order_first(s->k, &s->q->by_age));
	check_shard(s, next);
	if (s->q->staffing.returned_us + RESERVED_MS * 1000ULL < s->k->wall_us)
		return;
	for (const struct load *l = s->q->loads; l != NULL; l = l->hh.next)
		if (l->n_held > 1)
			check_list(s, &node_at(s->k, l->node)->jobs,
				   SAMPLE_KEYS / HASH_COUNT(s->q->loads) + 2,
				   check_key);
}

struct ring_obstacle machine_queue_obstacle(const struct machine *k,
					    uint32_t queue, uint64_t now_ms,
					    uint64_t now_us)
{
	struct search s = {.k = k,
			   .q = queue_at(k, queue),
			   .now_ms = now_ms,
			   .now_us = now_us};
	uint64_t patience_s =
		ring_patience_s(s.q->pub.policy[RING_POLICY_PATIENCE]);

	if (patience_s >= now_us / 1000000)
		return s.found;
	s.before_us = now_us - patience_s * 1000000;
	check_list(&s, &s.q->stages[STAGE_NO_SPACE], 1, check_key);
	if (queue == RING_TOP)
		check_top_level(&s);
	else
		check_queue(&s);
	if (k->n_cancelled > 0)
		check_blocked_keys(&s);
	check_jobs(&s);
	check_outage(&s);
	return s.found;
}
