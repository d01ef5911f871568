/* SPDX-License-Identifier: MIT */
/* The largest remainder method, after weighted water-filling has taken out the
 * nodes that are full. */
#include "ring/machine/machine.h"

#include <assert.h>
#include <stdlib.h>

#include "gossip/base/mem.h"

/* A tier gets only the shards that exceed the capacity of the earlier tiers. */
enum tier {
	TIER_WEIGHTED,
	TIER_WEIGHTLESS,
	TIER_DRAINING,
	N_TIERS
};

/* A node among those of its tier. */
struct party {
	struct ring_shard_node *of;
	uint64_t weight, capacity;
	uint64_t remainder; /* of its quota, in units of 1 / total weight */
};

static enum tier tier_of(const struct ring_shard_node *n)
{
	if (n->is_draining)
		return TIER_DRAINING;
	return n->weight > 0 ? TIER_WEIGHTED : TIER_WEIGHTLESS;
}

static struct party party_of(struct ring_shard_node *n)
{
	assert(n->n_held <= n->capacity);
	return (struct party){.of = n,
			      .weight = n->weight > 0 ? n->weight : 1,
			      .capacity =
				      n->is_draining ? n->n_held : n->capacity};
}

/* Sort by capacity per weight, so that the node that fills up first comes
 * first. */
static int by_headroom(const void *a, const void *b)
{
	const struct party *x = a, *y = b;
	uint64_t of_x = x->capacity * y->weight, of_y = y->capacity * x->weight;

	return (of_x > of_y) - (of_x < of_y);
}

/* Would p lose a shard unless its quota is rounded up? */
static bool would_lose(const struct party *p)
{
	return p->of->n_held > p->of->share;
}

/* Sort the parties in the order in which their quotas are rounded up. */
static int by_priority(const void *a, const void *b)
{
	const struct party *x = a, *y = b;

	if ((x->remainder > 0) != (y->remainder > 0))
		return x->remainder > 0 ? -1 : 1;
	if (x->of->n_others != y->of->n_others)
		return x->of->n_others < y->of->n_others ? -1 : 1;
	if (would_lose(x) != would_lose(y))
		return would_lose(x) ? -1 : 1;
	if (x->of->is_newest != y->of->is_newest)
		return x->of->is_newest ? -1 : 1;
	if (x->remainder != y->remainder)
		return x->remainder > y->remainder ? -1 : 1;
	return (x->of->node > y->of->node) - (x->of->node < y->of->node);
}

/* Divide n_shards among parties whose quotas are all below their capacities. */
static void round_quotas(struct party *parties, size_t n, uint64_t n_shards,
			 uint64_t total_weight)
{
	uint64_t n_left = n_shards;

	assert(total_weight > 0);
	for (struct party *p = parties; p < parties + n; p++) {
		p->of->share = (uint32_t)(n_shards * p->weight / total_weight);
		p->remainder = n_shards * p->weight % total_weight;
		n_left -= p->of->share;
	}
	assert(n_left < n);
	qsort(parties, n, sizeof(*parties), by_priority);
	for (size_t i = 0; i < n_left; i++)
		parties[i].of->share++;
}

/* Divide n_shards within a tier. Returns how many it has no capacity for. */
static uint64_t fill(struct party *parties, size_t n, uint64_t n_shards)
{
	uint64_t total_weight = 0;

	for (size_t i = 0; i < n; i++)
		total_weight += parties[i].weight;
	qsort(parties, n, sizeof(*parties), by_headroom);
	for (size_t i = 0; i < n; i++) {
		const struct party *p = &parties[i];

		if (p->capacity * total_weight > n_shards * p->weight) {
			round_quotas(parties + i, n - i, n_shards,
				     total_weight);
			return 0;
		}
		p->of->share = (uint32_t)p->capacity;
		n_shards -= p->capacity;
		total_weight -= p->weight;
	}
	return n_shards;
}

void ring_apportion(struct ring_shard_node *nodes, size_t n, uint32_t n_shards)
{
	struct party *parties = xcalloc(n, sizeof(*parties));
	uint64_t n_left = n_shards;

	for (enum tier tier = 0; tier < N_TIERS; tier++) {
		size_t n_parties = 0;

		for (size_t i = 0; i < n; i++)
			if (tier_of(&nodes[i]) == tier)
				parties[n_parties++] = party_of(&nodes[i]);
		n_left = fill(parties, n_parties, n_left);
	}
	free(parties);
}
