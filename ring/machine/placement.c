/* SPDX-License-Identifier: MIT */
#include "ring/machine/placement.h"

#include <assert.h>
#include <string.h>

#include <xxhash.h>

#include "gossip/base/util.h"
#include "ring/machine/machine.h"

/* The plan has four steps:
 *
 * 1. count   how many vnodes each node has now;
 * 2. divide  how many each shall have: its share by weight rounded down, and
 *            one more for as many nodes as it takes to use up all vnodes;
 * 3. give    which vnodes leave their owners: those of nodes that are gone, and
 *            an even choice of those that a node has too many of;
 * 4. take    which nodes get them: the vnodes, donor by donor, are paired with
 *            the takers, which take turns.
 *
 * The nodes are kept in the order of their ids throughout. So the result does
 * not depend on the order in which they were given. */

/* A node in the plan. Its place in the array is its rank. */
struct share {
	struct gossip_id id;
	uint32_t node;
	uint32_t had;  /* vnodes before */
	uint32_t gets; /* vnodes after */
	uint32_t seen; /* step 3: how many of its vnodes were seen */
	uint64_t weight;
	uint64_t rest; /* what rounding down cut off, in units of 1/total */
};

struct plan {
	uint32_t *table; /* belongs to the caller */
	uint32_t n_vnodes;
	uint32_t n_shares;
	struct share *shares;
	uint32_t *ranks; /* of each vnode's owner; RING_NONE: it is gone */
	uint64_t *gives; /* pair(owner, vnode) */
	uint64_t *takes; /* pair(turn, rank) */
};

/* Two numbers that sort as one: by high, then low. */
static uint64_t pair(uint32_t high, uint32_t low)
{
	return (uint64_t)high << 32 | low;
}

static uint32_t pair_low(uint64_t p)
{
	return (uint32_t)p;
}

static int by_id(const void *a, const void *b)
{
	const struct share *x = a, *y = b;

	return memcmp(x->id.b, y->id.b, sizeof(x->id.b));
}

/* The machine keeps its nodes in this order, so mostly nothing is to sort. */
static void sort_shares(struct share *shares, uint32_t n)
{
	uint32_t i = 1;

	while (i < n && by_id(&shares[i - 1], &shares[i]) < 0)
		i++;
	if (i >= n)
		return;
	qsort(shares, n, sizeof(*shares), by_id);
	for (i = 1; i < n; i++)
		assert(by_id(&shares[i - 1], &shares[i]) < 0);
}

static void plan_init(struct plan *p, uint32_t *table, uint32_t n_vnodes,
		      const struct placement_node *nodes, uint32_t n_nodes)
{
	p->table = table;
	p->n_vnodes = n_vnodes;
	p->n_shares = n_nodes;
	p->shares = xcalloc(n_nodes, sizeof(*p->shares));
	p->ranks = xmalloc(n_vnodes * sizeof(*p->ranks));
	p->gives = xmalloc(n_vnodes * sizeof(*p->gives));
	p->takes = xmalloc(n_vnodes * sizeof(*p->takes));
	for (uint32_t i = 0; i < n_nodes; i++) {
		assert(nodes[i].node != RING_NONE);
		p->shares[i].id = nodes[i].id;
		p->shares[i].node = nodes[i].node;
		p->shares[i].weight = nodes[i].weight;
	}
	sort_shares(p->shares, n_nodes);
}

static void plan_finish(struct plan *p)
{
	free(p->takes);
	free(p->gives);
	free(p->ranks);
	free(p->shares);
}

/* ---- Step 1 ---- */

/* Get a node's place in an array that has room for all nodes. */
static uint32_t place_of(uint32_t node)
{
	return node % MACHINE_NODES_MAX;
}

static void count(struct plan *p)
{
	uint32_t n = 0;

	for (uint32_t i = 0; i < p->n_shares; i++)
		if (place_of(p->shares[i].node) >= n)
			n = place_of(p->shares[i].node) + 1;
	uint32_t *rank_of = xmalloc(n * sizeof(*rank_of));

	for (uint32_t place = 0; place < n; place++)
		rank_of[place] = RING_NONE;
	for (uint32_t i = 0; i < p->n_shares; i++) {
		assert(rank_of[place_of(p->shares[i].node)] == RING_NONE);
		rank_of[place_of(p->shares[i].node)] = i;
	}
	for (uint32_t v = 0; v < p->n_vnodes; v++) {
		uint32_t node = p->table[v], place = place_of(node);
		uint32_t rank = place < n ? rank_of[place] : RING_NONE;

		if (rank != RING_NONE && p->shares[rank].node != node)
			rank = RING_NONE;
		p->ranks[v] = rank;
		if (rank != RING_NONE)
			p->shares[rank].had++;
	}
	free(rank_of);
}

/* ---- Step 2 ---- */

/* Sort the nodes by who is rounded up first. The first rule saves a move for
 * each such node. The other rules may choose freely: of the nodes that are left
 * to them, none keeps a vnode by being rounded up. */
static int by_claim(const struct share *x, const struct share *y)
{
	int keeps_x = x->had > x->gets, keeps_y = y->had > y->gets;

	if (keeps_x != keeps_y)
		return keeps_y - keeps_x;
	if (x->rest != y->rest)
		return x->rest > y->rest ? -1 : 1;
	int64_t gain_x = (int64_t)x->gets - x->had;
	int64_t gain_y = (int64_t)y->gets - y->had;

	if (gain_x != gain_y)
		return gain_x < gain_y ? -1 : 1;
	return by_id(x, y);
}

/* Move the n_first claims that by_claim() puts first to the front of the array,
 * in no particular order. This is Hoare's FIND, which needs linear time. */
static void select_first(struct share **claims, uint32_t n, uint32_t n_first)
{
	int64_t low = 0, high = (int64_t)n - 1, k = (int64_t)n_first - 1;

	while (low < high) {
		const struct share *pivot = claims[low + (high - low) / 2];
		int64_t i = low, j = high;

		while (i <= j) {
			while (by_claim(claims[i], pivot) < 0)
				i++;
			while (by_claim(claims[j], pivot) > 0)
				j--;
			if (i > j)
				break;
			struct share *s = claims[i];

			claims[i++] = claims[j];
			claims[j--] = s;
		}
		if (k > j)
			low = i;
		if (k < i)
			high = j;
	}
}

/* Step 2. total is the sum of the weights, not 0. */
static void divide(struct plan *p, uint64_t total)
{
	struct share **claims = xcalloc(p->n_shares, sizeof(struct share *));
	uint32_t n_claims = 0, left = p->n_vnodes;

	for (uint32_t i = 0; i < p->n_shares; i++) {
		struct share *s = &p->shares[i];

		if (i > 0 && s->weight == s[-1].weight) {
			s->gets = s[-1].gets;
			s->rest = s[-1].rest;
		} else { /* at most 2^16 * 2^32 */
			s->gets = (uint32_t)(p->n_vnodes * s->weight / total);
			s->rest = p->n_vnodes * s->weight % total;
		}
		left -= s->gets;
		if (s->rest != 0) /* the others have exactly their share */
			claims[n_claims++] = s;
	}
	assert(left == 0 || left < n_claims);
	if (left > 0)
		select_first(claims, n_claims, left);
	for (uint32_t i = 0; i < left; i++)
		claims[i]->gets++;
	free(claims);
}

/* ---- Steps 3 and 4 ---- */

/* Does s part with its next vnode? It parts with (had - gets) of had, as evenly
 * as a line of pixels climbs (Bresenham). */
static bool parts_with_next(struct share *s)
{
	if (s->gets >= s->had)
		return false;
	uint64_t i = s->seen++, n_lost = s->had - s->gets;

	return i * n_lost / s->had != (i + 1) * n_lost / s->had;
}

static uint32_t give(struct plan *p)
{
	uint32_t n = 0;

	for (uint32_t v = 0; v < p->n_vnodes; v++) {
		uint32_t rank = p->ranks[v];

		if (rank == RING_NONE || parts_with_next(&p->shares[rank]))
			p->gives[n++] = pair(p->table[v], v);
	}
	qsort(p->gives, n, sizeof(*p->gives), compare_u64);
	return n;
}

/* List the takers in turns. A node that gains d vnodes stands at 1/2d, 3/2d,
 * 5/2d and so on of the list. So each stretch of the list, also that of one
 * donor, has all takers in proportion to their gains. Equal gains make a round
 * robin. */
static uint32_t take(struct plan *p)
{
	uint32_t n = 0;

	for (uint32_t i = 0; i < p->n_shares; i++) {
		const struct share *s = &p->shares[i];

		if (s->gets <= s->had)
			continue;
		uint64_t gain = s->gets - s->had;

		for (uint64_t k = 0; k < gain; k++)
			p->takes[n++] =
				pair((uint32_t)(((2 * k + 1) << 31) / gain), i);
	}
	qsort(p->takes, n, sizeof(*p->takes), compare_u64);
	return n;
}

static uint32_t move(struct plan *p)
{
	uint32_t n = give(p), n_taken = take(p);

	assert(n == n_taken);
	(void)n_taken;
	for (uint32_t i = 0; i < n; i++)
		p->table[pair_low(p->gives[i])] =
			p->shares[pair_low(p->takes[i])].node;
	return n;
}

static uint32_t clear(uint32_t *table, uint32_t n_vnodes)
{
	uint32_t n = 0;

	for (uint32_t v = 0; v < n_vnodes; v++) {
		n += table[v] != RING_NONE;
		table[v] = RING_NONE;
	}
	return n;
}

static void assert_ring_size(uint32_t n)
{
	assert(n >= 2 && n <= 65536 && (n & (n - 1)) == 0);
	(void)n;
}

uint32_t placement_vnode(const void *name, size_t len, uint32_t n_vnodes)
{
	assert_ring_size(n_vnodes);
	return (uint32_t)(XXH3_64bits(name, len) >>
			  (__builtin_clzll(n_vnodes) + 1));
}

uint32_t placement_plan(uint32_t *table, uint32_t n_vnodes,
			const struct placement_node *nodes, uint32_t n_nodes)
{
	struct plan p;
	uint64_t total = 0;

	assert_ring_size(n_vnodes);
	for (uint32_t i = 0; i < n_nodes; i++)
		total += nodes[i].weight;
	if (total == 0)
		return clear(table, n_vnodes);
	plan_init(&p, table, n_vnodes, nodes, n_nodes);
	count(&p);
	divide(&p, total);
	uint32_t n_moves = move(&p);

	plan_finish(&p);
	return n_moves;
}

/* ---- Plans that are not carried out (ring.h) ---- */

uint32_t ring_vnode_in(const char *name, size_t len, uint32_t n_vnodes)
{
	return placement_vnode(name, len, n_vnodes);
}

uint32_t ring_plan(uint32_t *owners, uint32_t n_vnodes,
		   const struct ring_plan_node *nodes, uint32_t n_nodes)
{
	struct placement_node *same = xcalloc(n_nodes, sizeof(*same));

	for (uint32_t i = 0; i < n_nodes; i++)
		same[i] = (struct placement_node){.id = nodes[i].id,
						  .node = nodes[i].owner,
						  .weight = nodes[i].weight};
	uint32_t n = placement_plan(owners, n_vnodes, same, n_nodes);

	free(same);
	return n;
}
