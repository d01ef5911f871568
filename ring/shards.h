/* SPDX-License-Identifier: MIT */
/* Shards are the keys of a queue with spread=even. This interface reports how
 * many each node runs, how many are moving, and why. The conventions of ring.h
 * also apply here. */
#ifndef RING_SHARDS_H
#define RING_SHARDS_H

#include "ring/ring.h"

/* A node that has workers for the queue, or shards of it. */
struct ring_shard_node {
	uint32_t node;	 /* unique index; the lowest wins a tie */
	uint32_t weight; /* at most RING_WEIGHT_MAX */
	/* Running shards that the node was not asked to release, plus shards
	 * that will restart there after a failure. */
	uint32_t n_held;
	uint32_t n_releasing;
	uint32_t capacity; /* n_held + n_releasing + idle workers */
	/* The node's shards in other queues; 0 unless this queue has fewer
	 * shards than nodes. Shards left over by rounding go to the nodes with
	 * the fewest. */
	uint32_t n_others;
	bool is_barred; /* see struct ring_bar */
	bool is_draining;
	bool lacks_room; /* draining because it has no space for notes */
	bool is_newest;	 /* joined last; preferred when rounding up */
	uint32_t share;	 /* output: the shards that it should run */
};

/* Get how many shards n has above its share. */
static inline uint32_t ring_shard_surplus(const struct ring_shard_node *n)
{
	return n->n_held > n->share ? n->n_held - n->share : 0;
}

/* Divide n_shards, which includes those that are held, among at most 16,384
 * nodes. Pure, O(n log n). The result is, in this order of importance:
 *
 * possible  no node gets more than its capacity;
 * complete  all shards are given out, as far as there is capacity;
 * fair      each share differs by less than one from the node's quota: its
 *           weighted part of the shards that are not on full nodes;
 * stable    as few shards move as that allows.
 *
 * With equal weights, a join moves only the new node's share, and a death only
 * the dead node's. With unequal weights no method can always be both fair and
 * that stable (Balinski and Young's impossibility theorem), so rounding may
 * move a shard between two existing nodes if no fair division avoids it.
 *
 * Nodes of weight 0 get only the shards for which the others have no capacity.
 * Draining nodes keep only shards that no other node can take, and never gain
 * any.
 *
 * The order of the nodes does not matter, and is kept. Dividing again after
 * some of the moves were made gives the same shares. */
void ring_apportion(struct ring_shard_node *nodes, size_t n, uint32_t n_shards);

struct ring_shards {
	/* Sorted by node index; the caller frees it. */
	struct ring_shard_node *nodes;
	size_t n_nodes;
	uint32_t n_shards;   /* running or runnable, within the queue's limit */
	uint32_t n_moving;   /* in some node's release/ */
	uint32_t n_surplus;  /* above a share, but not yet in release/ */
	uint32_t n_unplaced; /* for which no node has a worker */
};

/* Is the queue too small to give each node a shard? */
static inline bool ring_shards_are_few(const struct ring_shards *s)
{
	return s->n_shards < s->n_nodes;
}

/* Get the placement and shares of a queue. All nodes compute the same result,
 * at a cost that depends on the number of nodes, not keys. Returns false and
 * zeroes out if the queue does not exist or is not spread. */
bool ring_shards(const struct ring *r, uint32_t queue, struct ring_shards *out);

/* Return a short reason why node n of s does not run its weighted share, such
 * as "drains" or "above its share". NULL if it does. */
const char *ring_shard_reason(const struct ring_shards *s,
			      const struct ring_shard_node *n);

#endif
