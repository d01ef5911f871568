/* SPDX-License-Identifier: MIT */
/* Divides the shards of a queue among nodes in proportion to their weights. A
 * node whose quota reaches its capacity gets exactly that capacity (weighted
 * water-filling). The other quotas are rounded by a variant of the largest
 * remainder method; see by_rounding_priority(). */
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

/* A node, with the weight and capacity that apply within its tier. */
struct recipient {
	struct ring_shard_node *of;
	uint64_t weight, capacity;
	/* Fractional part of the quota, times the total weight. */
	uint64_t remainder;
};

static enum tier tier_of(const struct ring_shard_node *n)
{
	if (n->is_draining)
		return TIER_DRAINING;
	return n->weight > 0 ? TIER_WEIGHTED : TIER_WEIGHTLESS;
}

static struct recipient recipient_of(struct ring_shard_node *n)
{
	assert(n->n_held <= n->capacity);
	return (struct recipient){.of = n,
				  .weight = n->weight > 0 ? n->weight : 1,
				  .capacity = n->is_draining ? n->n_held
							     : n->capacity};
}

/* Sort by capacity per weight, so that the node that fills up first comes
 * first. */
static int by_capacity_per_weight(const void *a, const void *b)
{
	const struct recipient *x = a, *y = b;
	uint64_t of_x = x->capacity * y->weight, of_y = y->capacity * x->weight;

	return (of_x > of_y) - (of_x < of_y);
}

/* Would p lose a shard unless its quota is rounded up? */
static bool would_lose_shard(const struct recipient *p)
{
	return p->of->n_held > p->of->share;
}

/* Sort the recipients in the order in which their quotas are rounded up. */
static int by_rounding_priority(const void *a, const void *b)
{
	const struct recipient *x = a, *y = b;

	if ((x->remainder > 0) != (y->remainder > 0))
		return x->remainder > 0 ? -1 : 1;
	if (x->of->n_others != y->of->n_others)
		return x->of->n_others < y->of->n_others ? -1 : 1;
	if (would_lose_shard(x) != would_lose_shard(y))
		return would_lose_shard(x) ? -1 : 1;
	if (x->of->is_newest != y->of->is_newest)
		return x->of->is_newest ? -1 : 1;
	if (x->remainder != y->remainder)
		return x->remainder > y->remainder ? -1 : 1;
	return (x->of->node > y->of->node) - (x->of->node < y->of->node);
}

/* Divide n_shards among recipients whose quotas are all below their
 * capacities. */
static void round_quotas(struct recipient *recipients, size_t n,
			 uint64_t n_shards, uint64_t total_weight)
{
	uint64_t n_left = n_shards;

	assert(total_weight > 0);
	for (struct recipient *p = recipients; p < recipients + n; p++) {
		p->of->share = (uint32_t)(n_shards * p->weight / total_weight);
		p->remainder = n_shards * p->weight % total_weight;
		n_left -= p->of->share;
	}
	assert(n_left < n);
	qsort(recipients, n, sizeof(*recipients), by_rounding_priority);
	for (size_t i = 0; i < n_left; i++)
		recipients[i].of->share++;
}

/* Divide n_shards within a tier. Returns the number of shards that exceed the
 * tier's capacity. */
static uint64_t apportion_tier(struct recipient *recipients, size_t n,
			       uint64_t n_shards)
{
	uint64_t total_weight = 0;

	for (size_t i = 0; i < n; i++)
		total_weight += recipients[i].weight;
	qsort(recipients, n, sizeof(*recipients), by_capacity_per_weight);
	for (size_t i = 0; i < n; i++) {
		const struct recipient *p = &recipients[i];

		if (p->capacity * total_weight > n_shards * p->weight) {
			round_quotas(recipients + i, n - i, n_shards,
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
	struct recipient *recipients = xcalloc(n, sizeof(*recipients));
	uint64_t n_left = n_shards;

	for (enum tier tier = 0; tier < N_TIERS; tier++) {
		size_t n_recipients = 0;

		for (size_t i = 0; i < n; i++)
			if (tier_of(&nodes[i]) == tier)
				recipients[n_recipients++] =
					recipient_of(&nodes[i]);
		n_left = apportion_tier(recipients, n_recipients, n_left);
	}
	free(recipients);
}
