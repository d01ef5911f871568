/* SPDX-License-Identifier: MIT */
/* Which offers stay with their node when their vnodes move. */
#include "tests/unit/machine/machine_rig.h"

enum {
	N_KEYS = 60
};

static void boot(struct rig *g, int node, bool is_client)
{
	g->me[node].boot++;
	g->me[node].seq = g->me[node].floor = 1;
	struct machine_up life = up_of(g, node);

	life.level = RING_LEVEL;
	life.is_client = is_client;
	check_int(up(g, node, &life), 0);
}

/* Create a cluster that has only node 0. */
static struct rig *create(enum ring_claims claims, unsigned level)
{
	struct rig *g = rig_new(claims, 0);

	entry(g);
	machine_put_level(&g->e, level, machine_settings(g->k));
	check_int(apply(g), 0);
	boot(g, 0, false);
	return g;
}

static void apply_to_all_keys(struct rig *g, struct ring_op operation)
{
	char name[16];

	operation.name = name;
	for (int i = 0; i < N_KEYS; i++) {
		snprintf(name, sizeof(name), "k%d", i);
		check_int(ask(g, 0, &operation), 0);
	}
}

static uint32_t n_keys_of(const struct rig *g, uint32_t node)
{
	return machine_node(g->k, node)->n_keys;
}

/* Offer all keys to node 0, and then let node 1 join. */
static struct rig *join_after_offers(enum ring_claims claims, unsigned level)
{
	struct rig *g = create(claims, level);

	apply_to_all_keys(g, (struct ring_op){.type = RING_SUBMIT});
	apply_to_all_keys(g, (struct ring_op){.type = RING_OFFER});
	boot(g, 1, false);
	return g;
}

static void expect_all_moved(struct rig *g, const char *what)
{
	check_int(n_keys_of(g, 1), N_KEYS);
	rig_free(g);
	ok("%s", what);
}

static void expect_some_moved(struct rig *g, const char *what)
{
	check(n_keys_of(g, 0) > 0 && n_keys_of(g, 1) > 0, "%s", what);
	rig_free(g);
	ok("%s", what);
}

static void test_staying(void)
{
	struct rig *g = join_after_offers(RING_CLAIMS_ANY, RING_LEVEL);

	check_int(n_keys_of(g, 0), N_KEYS);
	down(g, 1, RING_DEAD);
	boot(g, 1, false);
	share(g, 1, 1000, false);
	check_int(n_keys_of(g, 0), N_KEYS);
	rig_free(g);
	ok("offers stay when another node joins, returns or gains weight");
}

static void test_leaving(void)
{
	struct rig *g = join_after_offers(RING_CLAIMS_ANY, RING_LEVEL);

	share(g, 0, 0, false);
	expect_all_moved(g, "all offers leave a node whose weight becomes 0");
	g = join_after_offers(RING_CLAIMS_ANY, RING_LEVEL);
	boot(g, 0, true);
	expect_all_moved(g, "all offers leave a node that becomes a client");
	g = join_after_offers(RING_CLAIMS_ANY, RING_LEVEL);
	share(g, 0, 100, true);
	expect_all_moved(g, "all offers leave a node that drains");
	g = join_after_offers(RING_CLAIMS_ANY, RING_LEVEL);
	down(g, 0, RING_DEAD);
	expect_all_moved(g, "all offers leave a node that is down");
}

static void test_following(void)
{
	expect_some_moved(join_after_offers(RING_CLAIMS_OWNER, RING_LEVEL),
			  "with claims=owner, offers follow their vnodes");
	expect_some_moved(
		join_after_offers(RING_CLAIMS_ANY, RING_OFFERS_STAY_LEVEL - 1),
		"below the feature level, offers follow their vnodes");
	struct rig *g = create(RING_CLAIMS_ANY, RING_LEVEL);

	apply_to_all_keys(g, (struct ring_op){.type = RING_SUBMIT});
	boot(g, 1, false);
	expect_some_moved(g, "open submissions follow their vnodes");
	g = create(RING_CLAIMS_ANY, RING_LEVEL);
	apply_to_all_keys(g, (struct ring_op){.type = RING_CLAIM,
					      .args.flags = RING_FLAG_ONCE});
	apply_to_all_keys(g, (struct ring_op){.type = RING_GIVE});
	boot(g, 1, false);
	expect_some_moved(g, "keys of once follow their vnodes");
}

int main(void)
{
	test_staying();
	test_leaving();
	test_following();
	return 0;
}
