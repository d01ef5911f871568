/* SPDX-License-Identifier: MIT */
/* ring/machine/queue/apportion.c: examples, and random series of joins, deaths and
 * new weights. Each division is compared with quotas that are computed in
 * another way, and with all other fair divisions.
 *
 * Usage: apportion_test [SEED [WALKS]] */
#include "ring/shards.h"

#include <string.h>

#include "gossip/base/random.h"
#include "tests/unit/check.h"

#define NODES_MAX 51
#define FEW	  8 /* nodes: all their fair divisions can be tried */
#define AMPLE	  100000
#define EPSILON	  1e-7

struct cluster {
	struct ring_shard_node nodes[NODES_MAX];
	uint32_t n, n_joined, n_shards;
};

static struct random dice;
static unsigned n_changes, n_unavoidable;

static uint32_t below(uint32_t n)
{
	return random_below(&dice, n);
}

static void join(struct cluster *c, uint32_t weight, uint32_t capacity)
{
	for (uint32_t i = 0; i < c->n; i++)
		c->nodes[i].is_newest = false;
	c->nodes[c->n++] = (struct ring_shard_node){.node = c->n_joined++,
						    .weight = weight,
						    .capacity = capacity,
						    .is_newest = true};
}

/* Divide, and make the moves. Returns how many shards left a living node. */
static uint32_t settle(struct cluster *c)
{
	uint32_t n_lost = 0;

	ring_apportion(c->nodes, c->n, c->n_shards);
	for (struct ring_shard_node *n = c->nodes; n < c->nodes + c->n; n++) {
		n_lost += n->n_held > n->share ? n->n_held - n->share : 0;
		n->n_held = n->share;
	}
	return n_lost;
}

static void expect(struct cluster *c, uint32_t n_lost, const char *want)
{
	char got[100] = "";

	check_int(settle(c), n_lost);
	for (uint32_t i = 0; i < c->n; i++)
		snprintf(got + strlen(got), sizeof(got) - strlen(got), "%s%u",
			 i > 0 ? "/" : "", c->nodes[i].share);
	check(strcmp(got, want) == 0, "got %s, want %s", got, want);
}

static void test_examples(void)
{
	struct cluster c = {.n_shards = 64};

	expect(&c, 0, "");
	join(&c, 100, 64);
	expect(&c, 0, "64");
	join(&c, 100, 64);
	expect(&c, 32, "32/32");
	join(&c, 100, 64);
	expect(&c, 21, "22/21/21");
	ok("64 shards are spread evenly over one, two and three nodes");
	c.nodes[2].weight = 200;
	expect(&c, 11, "16/16/32");
	join(&c, 100, 4);
	expect(&c, 4, "15/15/30/4");
	ok("shares follow the weights, within the capacities");
	c.nodes[0].weight = 0;
	expect(&c, 15, "0/20/40/4");
	c.nodes[1].capacity = 20;
	c.nodes[2].is_draining = true;
	expect(&c, 40, "40/20/0/4");
	ok("a node of weight 0 gets only the shards that the others cannot "
	   "run");
	c.nodes[0].is_draining = true;
	c.nodes[3].capacity = 10;
	expect(&c, 6, "34/20/0/10");
	c.n_shards = 70;
	expect(&c, 0, "34/20/0/10");
	ok("a draining node keeps the shards that no other can run, and gets "
	   "no new ones");
}

static void test_many(void)
{
	struct cluster c = {.n_shards = 10000};

	while (c.n < 50)
		join(&c, 100, AMPLE);
	check_int(settle(&c), 0);
	join(&c, 100, AMPLE);
	check_int(settle(&c), 196);
	c.nodes[7] = c.nodes[--c.n];
	check_int(settle(&c), 0);
	for (uint32_t i = 0; i < c.n; i++)
		check_int(c.nodes[i].share, 200);
	ok("of 10,000 shards on 50 nodes, a join moves 196, and a crash only "
	   "those of the dead node");
}

/* ---- Properties ---- */

static double quota_at(const struct ring_shard_node *n, double level)
{
	return level * n->weight < n->capacity ? level * n->weight
					       : n->capacity;
}

/* Find the shards per unit of weight by bisection. */
static double level_of(const struct cluster *c)
{
	double low = 0, high = 2.0 * AMPLE;

	for (int step = 0; step < 80; step++) {
		double middle = (low + high) / 2, sum = 0;

		for (uint32_t i = 0; i < c->n; i++)
			sum += quota_at(&c->nodes[i], middle);
		*(sum < c->n_shards ? &low : &high) = middle;
	}
	return high;
}

static bool is_fair(const struct cluster *c, double level)
{
	uint32_t sum = 0, capacity = 0;

	for (uint32_t i = 0; i < c->n; i++) {
		const struct ring_shard_node *n = &c->nodes[i];
		double off = n->share - quota_at(n, level);

		if (n->share > n->capacity || off > 1 - EPSILON ||
		    off < EPSILON - 1)
			return false;
		sum += n->share;
		capacity += n->capacity;
	}
	return sum == (c->n_shards < capacity ? c->n_shards : capacity);
}

struct moves {
	uint32_t n_lost;       /* by any node */
	uint32_t n_old_gained; /* by nodes other than the newest */
};

static struct moves moves_of(const struct cluster *c)
{
	struct moves m = {0};

	for (uint32_t i = 0; i < c->n; i++) {
		const struct ring_shard_node *n = &c->nodes[i];

		if (n->n_held > n->share)
			m.n_lost += n->n_held - n->share;
		else if (!n->is_newest)
			m.n_old_gained += n->share - n->n_held;
	}
	return m;
}

static void check_no_better(const struct cluster *c, double level)
{
	const struct moves ours = moves_of(c);
	struct cluster other = *c;

	for (uint32_t ups = 0; ups < 1u << c->n; ups++) {
		for (uint32_t i = 0; i < c->n; i++)
			other.nodes[i].share =
				(uint32_t)(quota_at(&c->nodes[i], level) +
					   EPSILON) +
				(ups >> i & 1);
		if (!is_fair(&other, level))
			continue;
		const struct moves theirs = moves_of(&other);

		check(theirs.n_lost >= ours.n_lost, "%u moves would do",
		      theirs.n_lost);
		check(theirs.n_old_gained >= ours.n_old_gained ||
			      c->nodes[c->n - 1].n_held > 0,
		      "old nodes need gain only %u", theirs.n_old_gained);
	}
}

/* Make some of the moves, some only by half, and list the nodes backwards. */
static void check_repeatable(const struct cluster *c)
{
	struct cluster later = *c;

	for (uint32_t i = 0; i < c->n; i++) {
		struct ring_shard_node n = c->nodes[i];

		if (n.n_held > n.share)
			n.n_held -= below(n.n_held - n.share + 1);
		else
			n.n_held += below(n.share - n.n_held + 1);
		later.nodes[c->n - 1 - i] = n;
	}
	ring_apportion(later.nodes, later.n, later.n_shards);
	for (uint32_t i = 0; i < c->n; i++)
		check_int(later.nodes[c->n - 1 - i].share, c->nodes[i].share);
}

static struct moves divide(struct cluster *c)
{
	double level = level_of(c);

	ring_apportion(c->nodes, c->n, c->n_shards);
	check(is_fair(c, level), "%u shards on %u nodes", c->n_shards, c->n);
	check_no_better(c, level);
	check_repeatable(c);
	const struct moves m = moves_of(c);

	settle(c);
	return m;
}

static uint32_t draw_weight(bool is_equal)
{
	static const uint32_t weights[] = {1, 50, 100, 100, 200, 300, 10000};

	return is_equal ? 100 : weights[below(7)];
}

static void change(struct cluster *c, bool is_equal)
{
	uint32_t i = c->n > 0 ? below(c->n) : 0, n_needless;

	if (c->n < 2 || (c->n < FEW && below(2) == 0)) {
		join(c, draw_weight(is_equal),
		     below(3) == 0 ? below(c->n_shards + 1) : AMPLE);
		n_needless = divide(c).n_old_gained;
	} else if (is_equal || below(2) == 0) {
		c->n--;
		memmove(&c->nodes[i], &c->nodes[i + 1],
			(c->n - i) * sizeof(*c->nodes));
		c->nodes[c->n - 1].is_newest = true;
		n_needless = divide(c).n_lost;
	} else {
		c->nodes[i].weight = draw_weight(false);
		divide(c);
		return;
	}
	check(!is_equal || n_needless == 0, "%u moves", n_needless);
	n_changes += !is_equal;
	n_unavoidable += n_needless > 0;
}

static void test_walks(uint32_t n_walks)
{
	for (uint32_t i = 0; i < n_walks; i++) {
		struct cluster c = {.n_shards = below(i % 4 < 2 ? 20 : 1000)};

		for (int step = 0; step < 20; step++)
			change(&c, i % 2 == 0);
	}
	ok("%u random walks: shares are fair, need the fewest moves, and are "
	   "stable during moves",
	   n_walks);
	printf("# unequal weights: %u of %u joins and deaths had to move a "
	       "remainder between old nodes\n",
	       n_unavoidable, n_changes);
}

int main(int argc, char **argv)
{
	dice.state = check_seed(argc, argv);
	test_examples();
	test_many();
	test_walks(argc > 2 ? (uint32_t)strtoul(argv[2], NULL, 10) : 2000);
	return 0;
}
