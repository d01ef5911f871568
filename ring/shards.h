/* SPDX-License-Identifier: MIT */
/* Shards: the keys of a queue with spread=even. Which node runs how many, which
 * are moving, and why. The rules of ring.h hold here, too. */
#ifndef RING_SHARDS_H
#define RING_SHARDS_H

#include "ring/ring.h"

/* A node that has workers for the queue, or shards of it. */
struct ring_shard_node {
	uint32_t node;	 /* distinct; the lowest wins a tie */
	uint32_t weight; /* at most RING_WEIGHT_MAX */
	/* Shards that it runs and is not asked for, and those that are to start
	 * there again after a failure. */
	uint32_t n_held;
	uint32_t n_releasing;
	uint32_t capacity; /* those two, and its workers that wait */
	/* Shards of other queues that it has; 0 unless this one has fewer shards
	 * than nodes. A remainder goes to the node with the fewest. */
	uint32_t n_others;
	bool is_barred; /* see struct ring_bar */
	bool is_draining;
	bool lacks_room; /* for notes, which is why it drains */
	bool is_newest;	 /* it joined last: a spare remainder goes to it */
	uint32_t share;	 /* result: how many it should have */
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
 * fair      each share differs by less than one from the node's quota: its part
 *           by weight of what the nodes that are full leave to the others;
 * stable    as few shards move as that allows.
 *
 * With equal weights, a join moves only the new node's share, and a death only
 * the dead node's. With unequal weights no method can always be both fair and
 * that stable (Balinski and Young's impossibility theorem), so a remainder
 * moves between two old nodes if no fair division avoids it.
 *
 * Nodes of weight 0 share what the others have no capacity for. Nodes that
 * drain keep what is left even then, and gain nothing.
 *
 * The order of the nodes does not matter, and is kept. Dividing again after
 * some of the moves were made gives the same shares. */
void ring_apportion(struct ring_shard_node *nodes, size_t n, uint32_t n_shards);

struct ring_shards {
	struct ring_shard_node *nodes; /* by index; free() releases them */
	size_t n_nodes;
	uint32_t n_shards;   /* that run or could, within the queue's limit */
	uint32_t n_moving;   /* in some node's release/ */
	uint32_t n_surplus;  /* that have yet to be asked for */
	uint32_t n_unplaced; /* for which no node has a worker */
};

/* Is the queue too small to give each node a shard? */
static inline bool ring_shards_are_few(const struct ring_shards *s)
{
	return s->n_shards < s->n_nodes;
}

/* Get the placement of a queue, with the shares filled in. It is the same on
 * all nodes, and takes time for each node, not for each key. False: there is
 * no such queue, or it is not spread; out is all zeros. */
bool ring_shards(const struct ring *r, uint32_t queue, struct ring_shards *out);

/* Say in a few words why n, which is one of s, does not simply run its part by
 * weight: "drains", "above its share" ... NULL: it does. */
const char *ring_shard_reason(const struct ring_shards *s,
			      const struct ring_shard_node *n);

#endif
