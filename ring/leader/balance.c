/* SPDX-License-Identifier: MIT */
/* The leader moves offers to where workers wait (claims=any).
 *
 * If workers wait on a node and nothing is offered there, the node gets a part
 * of what waits elsewhere: first from nodes without workers, otherwise half of
 * the longest queue. The leader moves a little at a time, to one node after the
 * other. So a key seldom moves more than once, and nodes whose workers are
 * quicker get their turn more often.
 *
 * A node whose keys keep coming back is never idle. So when a requeued key is
 * next on a node with workers, that node gets the offers that the key would
 * overtake on nodes without workers.
 *
 * Workers may want only some keys. What those of a node do not take, the node
 * opens to all nodes (node/workers.c), so that it does not count here any more,
 * and is not moved to and fro. */
#include <stdlib.h>

#include "ring/ring_impl.h"

#define LEAST_MS      2	  /* between two looks, after an entry was applied */
#define MOST_MS	      200 /* between looks otherwise: a back-off may be over */
#define HELD_SCAN_MAX 256 /* a node may hold a million claimed keys */

static bool can_work(const struct ring *r, const struct ring_node *n)
{
	return n->up && !n->is_draining && lease_word(r->life.lease, &n->id) &&
	       !machine_is_shut(r->keys, n->index);
}

/* The workers of a flapping node count only if no stable node has any. */
static bool has_workers(const struct ring *r, const struct ring_node *n)
{
	const struct ring_node *other = NULL;

	while (n->is_flapping &&
	       (other = machine_next_node(r->keys, other)) != NULL)
		if (!other->is_flapping && can_work(r, other))
			return false;
	return can_work(r, n);
}

static bool has_offers(const struct ring *r, uint32_t node)
{
	return machine_waits_ms(r->keys, node, ring_log_ms(r)) != UINT64_MAX;
}

/* Find a node that has workers but no offers. *n_working: how many have
 * workers. */
static uint32_t find_idle(const struct ring *r, uint32_t *n_working)
{
	uint32_t idle = RING_NONE;
	const struct ring_node *n = NULL;

	*n_working = 0;
	while ((n = machine_next_node(r->keys, n)) != NULL) {
		if (!has_workers(r, n))
			continue;
		++*n_working;
		if (!has_offers(r, n->index))
			idle = n->index;
	}
	return idle;
}

/* Count the offers of node that others may have. A node with workers keeps
 * half, and not just the offers that are in their back-off: otherwise it would
 * be idle, and get the others back. */
static size_t spare(const struct ring *r, uint32_t node, uint32_t n_working)
{
	size_t n = machine_n_waiting(r->keys, node, ring_log_ms(r),
				     2 * MACHINE_BALANCE_MAX);

	return has_workers(r, machine_node(r->keys, node))
		       ? n / 2
		       : (n + n_working - 1) / n_working;
}

uint64_t balance_back_ms(const struct ring *r, const struct ring_node *node)
{
	return node->boot == 1
		       ? 0
		       : lease_up_ms(r->life.lease, &node->id) + BACK_MS;
}

/* May offers be taken from this node? */
static bool is_source(const struct ring *r, uint32_t node)
{
	const struct ring_node *n = machine_node(r->keys, node);

	return n->up && has_offers(r, node) &&
	       r->now_ms >= balance_back_ms(r, n);
}

/* Find the node that can spare the most offers. Nodes without workers come
 * first. */
static uint32_t find_source(const struct ring *r, uint32_t n_working, size_t *n)
{
	uint32_t best = RING_NONE;
	bool best_works = true;
	const struct ring_node *node = NULL;

	*n = 0;
	while ((node = machine_next_node(r->keys, node)) != NULL) {
		if (!is_source(r, node->index))
			continue;
		bool works = has_workers(r, node);
		size_t most = spare(r, node->index, n_working);

		if (most == 0 || works > best_works ||
		    (works == best_works && most <= *n))
			continue;
		best = node->index;
		best_works = works;
		*n = most;
	}
	return best;
}

static void move(struct ring *r, uint32_t from, uint32_t to, size_t n)
{
	const struct ring_node *node = machine_node(r->keys, to);
	struct machine_balance b = {.from = machine_node(r->keys, from)->id,
				    .to = node->id,
				    .epoch = node->epoch,
				    .n = n < MACHINE_BALANCE_MAX
						 ? (uint32_t)n
						 : MACHINE_BALANCE_MAX};
	struct buf entry = {0};

	ring_begin_entry(r, &entry);
	machine_put_balance(&entry, &b);
	if (ring_propose(r, &entry) == 0)
		r->balance.proposed = r->log.n_proposed;
	free(entry.base);
}

/* Return the offer that has waited longest on node, which must have offers. */
static const struct ring_key *first_offer(const struct ring *r, uint32_t node)
{
	size_t n = 0;

	return machine_find_id(
		r->keys, *machine_list(r->keys, RING_VIEW_RECOVER, node, &n));
}

/* Return the latest requeued key that is next on a node with workers, or NULL. */
static const struct ring_key *find_requeued(const struct ring *r)
{
	const struct ring_key *latest = NULL;
	const struct ring_node *n = NULL;

	while ((n = machine_next_node(r->keys, n)) != NULL) {
		if (!has_workers(r, n) || !has_offers(r, n->index))
			continue;
		const struct ring_key *key = first_offer(r, n->index);

		if (ring_key_is_requeued(key) &&
		    (latest == NULL || key->token > latest->token))
			latest = key;
	}
	return latest;
}

/* Return whether a worker holds a key on node. has_workers() is false during a long
 * job. */
static bool is_busy(const struct ring *r, uint32_t node)
{
	size_t n = 0;
	const uint64_t *ids = machine_list(r->keys, RING_VIEW_OWNED, node, &n);

	for (size_t i = 1; i <= n && i <= HELD_SCAN_MAX; i++)
		if (ring_key_is_taken(machine_find_id(r->keys, ids[n - i])))
			return true;
	return false;
}

/* Move a share of the offers that a requeued key would overtake to that key's node.
 * A move raises an offer's token, so only a key with a later token can move
 * the offer again. */
static void move_overtaken(struct ring *r, uint32_t n_working)
{
	const struct ring_key *key = find_requeued(r);
	const struct ring_node *from = NULL;

	if (key == NULL || n_working == 0)
		return;
	while ((from = machine_next_node(r->keys, from)) != NULL) {
		if (has_workers(r, from) || !is_source(r, from->index) ||
		    first_offer(r, from->index)->token >= key->token ||
		    is_busy(r, from->index))
			continue;
		size_t n = machine_n_waiting(r->keys, from->index,
					     key->since_ms + key->backoff_ms,
					     MACHINE_BALANCE_MAX);

		if (n > 0) {
			move(r, from->index, key->holder,
			     (n + n_working - 1) / n_working);
			return;
		}
	}
}

static bool is_under_way(const struct ring *r)
{
	return r->log.n_proposed - r->log.in_flight < r->balance.proposed;
}

static bool may_balance(const struct ring *r)
{
	return ring_settings(r)->claims == RING_CLAIMS_ANY &&
	       machine_n_offered(r->keys) > 0 && !is_under_way(r) &&
	       !log_waits_for_move(r);
}

void balance_run(struct ring *r)
{
	struct balance *b = &r->balance;
	uint32_t n_working, from, to;
	size_t n;

	if (!may_balance(r) || (r->now_ms < balance_next_ms(r) &&
				r->now_ms < b->look_ms + MOST_MS))
		return;
	b->look_ms = r->now_ms;
	b->index = machine_index(r->keys);
	to = find_idle(r, &n_working);
	if (to == RING_NONE) {
		move_overtaken(r, n_working);
		return;
	}
	from = find_source(r, n_working, &n);
	if (from != RING_NONE)
		move(r, from, to, n);
}

uint64_t balance_next_ms(const struct ring *r)
{
	if (!may_balance(r) || r->balance.index == machine_index(r->keys))
		return UINT64_MAX;
	return r->balance.look_ms + LEAST_MS;
}
