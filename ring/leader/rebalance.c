/* SPDX-License-Identifier: MIT */
/* The leader asks nodes to release the shards that exceed their share
 * (machine/queue/shards.c). Each move interrupts a consumer, so moves are
 * limited:
 *
 * - they begin when the queue's nodes have been unchanged for the calm time;
 *   a brief lack of idle workers does not restart that time;
 * - a node that keeps leaving and rejoining has to stay twice as long each time
 *   before keys are moved to it, as in route flap damping (RFC 2439);
 * - only a few keys of a queue are released at a time;
 * - of the queues with few shards, one moves at a time, since each move changes
 *   where the others belong.
 *
 * This state is not replicated, so a new leader first waits for the calm
 * time. */
#include <stdlib.h>

#include "gossip/base/util.h"
#include "ring/ring_impl.h"

/* Minimum pause between scans triggered by log entries. */
#define SCAN_PAUSE_MS 10
/* The pause grows by 1 ms for this many nodes and queues scanned. */
#define NODES_PER_MS   100
#define MOVING_DIVISOR 10 /* a tenth of a queue's shards may move at a time */
#define MOVING_MAX     64 /* upper limit on a queue's concurrent moves */
/* A key not released within this time no longer delays other moves. */
#define STUCK_MS    30000
#define DAMPING_MAX 6 /* how often the delay calm_ms may double */
/* A node that returns twice within this time is flapping. */
#define FLAP_MS 120000

/* A node that has or had workers for a queue. */
struct worker_node {
	uint32_t node, weight;
	bool is_present;
	uint64_t last_scan;   /* the last scan that found the node */
	unsigned n_flaps;     /* consecutive returns within FLAP_MS */
	uint64_t returned_ms; /* 0: it has not been away */
	UT_hash_handle hh;
};

struct spread_queue {
	uint32_t id;
	uint64_t last_scan; /* the last scan that found it with spread=even */
	struct worker_node *worker_nodes;
	struct calm calm;
	/* The delay calm_ms is over, and keys are left to move. */
	bool is_moving;
	/* Since when there has been no surplus and no moving key, or 0. */
	uint64_t stalled_ms;
	uint64_t asked_ms;
	uint32_t n_stuck;
	UT_hash_handle hh;
};

static void free_queue(struct spread_queue *q)
{
	HASH_FREE_ALL(q->worker_nodes);
	free(q);
}

void rebalance_reset(struct ring *r)
{
	struct spread_queue *q = r->rebalance.queues;

	HASH_CLEAR(hh, r->rebalance.queues);
	for (struct spread_queue *next = NULL; q != NULL; q = next) {
		next = q->hh.next;
		free_queue(q);
	}
	r->rebalance = (struct rebalance){.due_ms = UINT64_MAX};
}

/* ---- When to move ---- */

static struct worker_node *find_worker_node(const struct spread_queue *q,
					    uint32_t node)
{
	struct worker_node *a;

	HASH_FIND(hh, q->worker_nodes, &node, sizeof(node), a);
	return a;
}

/* Record that n is present. Returns whether it is new or its weight has
 * changed. */
static bool mark_present(const struct ring *r, struct spread_queue *q,
			 const struct ring_shard_node *n)
{
	struct worker_node *a = find_worker_node(q, n->node);

	if (a == NULL) {
		a = xcalloc(1, sizeof(*a));
		a->node = n->node;
		HASH_ADD(hh, q->worker_nodes, node, sizeof(a->node), a);
	} else if (!a->is_present) {
		bool flaps = a->returned_ms != 0 &&
			     r->now_ms - a->returned_ms < FLAP_MS;

		a->n_flaps = flaps ? least(a->n_flaps + 1, DAMPING_MAX) : 0;
		a->returned_ms = r->now_ms;
	}
	bool has_changed = !a->is_present || a->weight != n->weight;

	a->is_present = true;
	a->weight = n->weight;
	a->last_scan = r->rebalance.n_looks;
	return has_changed;
}

/* Returns whether the set of nodes has changed since the last check. */
static bool update_worker_nodes(const struct ring *r, struct spread_queue *q,
				const struct ring_shards *s)
{
	struct worker_node *a, *next;
	bool has_changed = false;

	for (size_t i = 0; i < s->n_nodes; i++)
		if (!s->nodes[i].is_draining)
			has_changed |= mark_present(r, q, &s->nodes[i]);
	HASH_ITER (hh, q->worker_nodes, a, next) {
		if (a->last_scan == r->rebalance.n_looks)
			continue;
		has_changed |= a->is_present;
		a->is_present = false;
		if (machine_node(r->keys, a->node) != NULL)
			continue;
		HASH_DEL(q->worker_nodes, a);
		free(a);
	}
	return has_changed;
}

/* Return when moves may begin. A flapping node that would receive shards delays
 * this, unless a draining node has shards to release. */
static uint64_t moves_start_ms(const struct ring *r,
			       const struct spread_queue *q,
			       const struct ring_shards *s)
{
	uint64_t calm_ms = ring_settings(r)->calm_ms;
	uint64_t calmed_ms = calm_due_ms(&q->calm, (uint32_t)calm_ms);
	uint64_t at_ms = calmed_ms;

	for (size_t i = 0; i < s->n_nodes; i++) {
		const struct ring_shard_node *n = &s->nodes[i];

		if (n->is_draining && ring_shard_surplus(n) > 0)
			return calmed_ms;
		if (n->share <= n->n_held)
			continue;
		const struct worker_node *a = find_worker_node(q, n->node);

		if (a->returned_ms + (calm_ms << a->n_flaps) > at_ms)
			at_ms = a->returned_ms + (calm_ms << a->n_flaps);
	}
	return at_ms;
}

/* Return whether at_ms has been reached. If not, schedule a check for that
 * time. */
static bool is_due_or_schedule(struct ring *r, uint64_t at_ms)
{
	if (at_ms > r->now_ms)
		r->rebalance.due_ms = least(r->rebalance.due_ms, at_ms);
	return at_ms <= r->now_ms;
}

/* Return whether a node would get a larger share if it had more idle workers. */
static bool lacks_workers(const struct ring_shards *s)
{
	uint64_t total_weight = 0;

	for (size_t i = 0; i < s->n_nodes; i++)
		if (!s->nodes[i].is_draining)
			total_weight += s->nodes[i].weight;
	for (size_t i = 0; i < s->n_nodes; i++) {
		const struct ring_shard_node *n = &s->nodes[i];

		if (!n->is_draining && n->share == n->capacity &&
		    n->share * total_weight < (uint64_t)s->n_shards * n->weight)
			return true;
	}
	return false;
}

/* Return whether rebalancing has ended, so that the next imbalance must wait
 * for calm_ms again. It is not enough that no node exceeds its share, because
 * shares are capped by the number of workers. A service that starts workers on
 * demand briefly has no idle one after each move, and then looks balanced. */
static bool is_rebalancing_over(const struct ring *r, struct spread_queue *q,
				const struct ring_shards *s)
{
	bool has_expired =
		q->stalled_ms != 0 &&
		r->now_ms - q->stalled_ms >= ring_settings(r)->calm_ms;

	if (s->n_surplus > 0 || s->n_moving > 0)
		q->stalled_ms = 0;
	else if (q->stalled_ms == 0)
		q->stalled_ms = r->now_ms;
	return has_expired || (s->n_surplus == 0 && !lacks_workers(s));
}

static bool should_move_now(struct ring *r, struct spread_queue *q,
			    const struct ring_shards *s)
{
	bool has_changed = update_worker_nodes(r, q, s);

	if (is_rebalancing_over(r, q, s) ||
	    (has_changed && (q->is_moving || s->n_surplus == 0))) {
		q->is_moving = false;
		calm_clear(&q->calm);
	}
	if (s->n_surplus == 0 || q->is_moving)
		return s->n_surplus > 0;
	if (has_changed || !q->calm.is_waiting)
		calm_note(&q->calm, r->now_ms);
	q->is_moving = is_due_or_schedule(r, moves_start_ms(r, q, s));
	return q->is_moving;
}

/* ---- What to move ---- */

/* Get how many more keys may be asked to move now. A key is stopped only if the
 * policy would let it restart at once. */
static uint32_t n_moves_allowed(struct ring *r, struct spread_queue *q,
				const struct ring_shards *s)
{
	const struct ring_queue *queue = machine_queue_id(r->keys, q->id);
	const uint64_t *policy = queue->policy;
	uint64_t limit = policy[RING_POLICY_LIMIT];
	uint32_t most = (uint32_t)least((s->n_shards + MOVING_DIVISOR - 1) /
						MOVING_DIVISOR,
					MOVING_MAX);

	if (policy[RING_POLICY_PAUSED] || policy[RING_POLICY_CLOSED] ||
	    (limit && queue->n_running > limit))
		return 0;
	if (policy[RING_POLICY_RATE] != 0) {
		uint64_t rate = policy[RING_POLICY_RATE];

		most = 1;
		if (!is_due_or_schedule(
			    r, q->asked_ms + ring_pair_second(rate) /
						     ring_pair_first(rate)))
			return 0;
	}
	q->n_stuck = (uint32_t)least(q->n_stuck, s->n_moving);
	if (s->n_moving - q->n_stuck >= most &&
	    is_due_or_schedule(r, q->asked_ms + STUCK_MS))
		q->n_stuck = s->n_moving;
	return most - (uint32_t)least(most, s->n_moving - q->n_stuck);
}

/* Append to entry requests for node to release up to n keys of the queue.
 * Returns the number of requests. */
static uint32_t request_releases(const struct ring *r, struct buf *entry,
				 uint32_t queue, uint32_t node, uint32_t n)
{
	size_t i;
	const uint64_t *ids = machine_jobs(r->keys, node, &i);
	uint32_t n_asked = 0;

	while (n_asked < n && i-- > 0) {
		const struct ring_key *key = machine_find_id(r->keys, ids[i]);

		if (key->queue != queue || key->state != RING_HELD ||
		    ring_key_is_once(key))
			continue;
		machine_put_release(entry, key->id, key->token);
		n_asked++;
	}
	return n_asked;
}

/* Ask each node in proportion to its surplus. Returns whether any was asked. */
static bool request_surplus_releases(struct ring *r, struct buf *entry,
				     struct spread_queue *q,
				     const struct ring_shards *s)
{
	uint64_t n_allowed = least(n_moves_allowed(r, q, s), s->n_surplus);
	uint64_t n_seen = 0;
	uint32_t n_asked = 0;

	for (size_t i = 0; i < s->n_nodes; i++) {
		uint32_t surplus = ring_shard_surplus(&s->nodes[i]);

		n_seen += surplus;
		n_asked += request_releases(
			r, entry, q->id, s->nodes[i].node,
			least(surplus,
			      n_allowed * n_seen / s->n_surplus - n_asked));
	}
	if (n_asked > 0)
		q->asked_ms = r->now_ms;
	return n_asked > 0;
}

/* ---- Scanning the queues ---- */

static struct spread_queue *find_or_add_spread_queue(struct ring *r,
						     uint32_t id)
{
	struct spread_queue *q;

	HASH_FIND(hh, r->rebalance.queues, &id, sizeof(id), q);
	if (q == NULL) {
		q = xcalloc(1, sizeof(*q));
		q->id = id;
		q->asked_ms = r->now_ms;
		HASH_ADD(hh, r->rebalance.queues, id, sizeof(id), q);
	}
	q->last_scan = r->rebalance.n_looks;
	return q;
}

/* Return whether every node with a surplus also runs shards of other queues,
 * and is not draining. Only small queues take other queues into account. */
static bool is_surplus_from_other_queues(const struct ring_shards *s)
{
	for (size_t i = 0; i < s->n_nodes; i++)
		if (ring_shard_surplus(&s->nodes[i]) > 0 &&
		    (s->nodes[i].is_draining || s->nodes[i].n_others == 0))
			return false;
	return true;
}

/* Small queues move one at a time. Return the time until which they wait for
 * the queue that moved last, or 0 if its moves are complete. */
static uint64_t small_queue_turn_ms(const struct ring *r)
{
	const struct spread_queue *q;
	struct ring_shards s;

	HASH_FIND(hh, r->rebalance.queues, &r->rebalance.mover,
		  sizeof(r->rebalance.mover), q);
	if (q == NULL || !machine_shards(r->keys, q->id, &s))
		return 0;
	free(s.nodes);
	return s.n_moving > 0 ? q->asked_ms + STUCK_MS : 0;
}

/* Append the release requests that are due to entry. Returns whether there are
 * any. */
static bool scan_queues(struct ring *r, struct buf *entry)
{
	struct rebalance *b = &r->rebalance;
	struct spread_queue *q, *next;
	struct ring_shards s;
	size_t n_seen = 0, n;
	const uint64_t *ids = machine_spread_queues(r->keys, &n);
	uint64_t next_turn_ms = small_queue_turn_ms(r);
	bool asks = false;

	for (size_t i = 0; i < n; i++, n_seen++) {
		if (!machine_shards(r->keys, (uint32_t)ids[i], &s))
			continue;
		q = find_or_add_spread_queue(r, (uint32_t)ids[i]);
		if (!should_move_now(r, q, &s)) {
			/* Nothing has to move. */
		} else if (!is_surplus_from_other_queues(&s)) {
			asks |= request_surplus_releases(r, entry, q, &s);
		} else if (is_due_or_schedule(r, next_turn_ms) &&
			   request_surplus_releases(r, entry, q, &s)) {
			asks = true;
			b->mover = q->id;
			next_turn_ms = UINT64_MAX;
		}
		n_seen += s.n_nodes;
		free(s.nodes);
	}
	HASH_ITER (hh, b->queues, q, next) {
		if (q->last_scan == b->n_looks)
			continue;
		HASH_DEL(b->queues, q);
		free_queue(q);
	}
	b->pause_ms = r->now_ms + SCAN_PAUSE_MS + n_seen / NODES_PER_MS;
	return asks;
}

uint64_t rebalance_next_ms(const struct ring *r)
{
	const struct rebalance *b = &r->rebalance;

	if (machine_next_queue(r->keys, NULL) == NULL ||
	    log_waits_for_move(r) ||
	    r->log.n_proposed - r->log.in_flight < b->proposed)
		return UINT64_MAX;
	return b->index != machine_index(r->keys) ? b->pause_ms : b->due_ms;
}

void rebalance_run(struct ring *r)
{
	struct rebalance *b = &r->rebalance;
	struct buf entry = {0};

	if (r->now_ms < rebalance_next_ms(r))
		return;
	b->n_looks++;
	b->index = machine_index(r->keys);
	b->due_ms = UINT64_MAX;
	ring_begin_entry(r, &entry);
	if (scan_queues(r, &entry)) {
		b->due_ms = b->pause_ms; /* in case the entry is lost */
		if (ring_propose(r, &entry) == 0)
			b->proposed = r->log.n_proposed;
	}
	free(entry.base);
}
