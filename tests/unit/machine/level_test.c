/* SPDX-License-Identifier: MIT */
/* The machine's feature level, and the tagged fields that need level 2. */
#include <errno.h>

#include "tests/unit/machine/machine_rig.h"
#include "tests/unit/machine/mem_store.h"

static const struct ring_op flagged = {.type = RING_CLAIM,
				       .name = "k",
				       .note = "note",
				       .note_len = 4,
				       .args.flags = RING_FLAG_ONCE};

static void raise_level(struct rig *g)
{
	entry(g);
	machine_put_level(&g->e, 2, machine_settings(g->k));
	check_int(apply(g), 0);
	check_int(machine_level(g->k), 2);
}

static void test_refusals(void)
{
	struct rig *g = rig_new(RING_CLAIMS_ANY, 1);

	check_int(machine_level(g->k), 1);
	check_int(ask(g, 0, &flagged), -EPROTONOSUPPORT);
	check(find(g, "k") == NULL, "nothing was done");
	raise_level(g);
	check_int(ask(g, 0, &flagged), 0);
	check_int(find(g, "k")->flags, RING_FLAG_ONCE);
	ok("holes 32: a new field is refused until the feature level has "
	   "risen");

	g->me[1].boot = 1;
	struct machine_up u = up_of(g, 1);

	check_int(up(g, 1, &u), -EPROTONOSUPPORT);
	u.level = RING_LEVEL + 1;
	check_int(up(g, 1, &u), 0);
	ok("holes 32: a node below the cluster's feature level is refused, and "
	   "one above it is accepted");
	rig_free(g);
}

static void test_unknown(void)
{
	struct rig *g = rig_new(RING_CLAIMS_ANY, 1);

	entry(g);
	size_t level_at = g->e.len + 1;

	machine_put_level(&g->e, 2, machine_settings(g->k));
	g->e.base[level_at] = RING_LEVEL + 1;
	check_int(machine_check(g->e.base, g->e.len), -EBADMSG);

	entry(g);
	machine_put_request(&g->e, &g->me[0], &flagged, 1);
	check_int(machine_check(g->e.base, g->e.len), 0);
	g->e.base[g->e.len - 3] = 99; /* the field's tag */
	check_int(machine_check(g->e.base, g->e.len), -EBADMSG);
	ok("an entry with an unknown level or field is not applied");
	rig_free(g);
}

/* Write the changes to s, and load a machine from it. */
static struct machine *reload(struct rig *g, struct mem_store *s)
{
	struct store_batch b = {0};

	machine_collect(g->k, &b);
	mem_store_write(s, &b);
	mem_batch_finish(&b);
	struct machine *k = mem_store_load(s, &(struct machine_events){0});

	check(k != NULL && machine_hash(k) == machine_hash(g->k), "equal");
	return k;
}

static void test_store(void)
{
	const struct ring_op limit = {
		.type = RING_MEMORY, .name = "m", .token = 7, .as_owner = true};
	struct rig *g = rig_new(RING_CLAIMS_ANY, 1);
	struct mem_store s = {0};
	struct ring_memory memory;

	check_int(ask(g, 0, &limit), 0);
	machine_destroy(reload(g, &s));
	check_int(s.meta.base[0], 1); /* the version that 1.0.0 reads */
	raise_level(g);
	check_int(ask(g, 0, &flagged), 0);
	struct machine *k = reload(g, &s);

	check_int(machine_level(k), 2);
	check_int(machine_find(k, "k", 1)->flags, RING_FLAG_ONCE);
	check_int(machine_find(k, "k", 1)->note_len, 4);
	machine_memory(k, &memory);
	check_int(memory.limit, 7 << 20);
	machine_destroy(k);
	ok("the level, and the fields of a key, are kept in the store");

	((uint8_t *)s.rec[0].bytes)[s.rec[0].len - 1] ^= 2;
	check(mem_store_load(&s, &(struct machine_events){0}) == NULL, "flags");
	ok("the hash covers the fields of a key");
	mem_store_finish(&s);
	rig_free(g);
}

int main(void)
{
	test_refusals();
	test_unknown();
	test_store();
	return 0;
}
