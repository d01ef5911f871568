/* SPDX-License-Identifier: MIT */
/* Applies each entry to a state machine and to its reloaded twin. */
#include "tests/unit/sequence/sequence.h"

#include <inttypes.h>

#include "gossip/base/util.h"
#include "ring/machine/dump.h"

static const struct machine_events no_events;

static void save_changes(struct replicas *r, struct machine *k)
{
	struct store_batch batch = {0};

	machine_collect(k, &batch);
	mem_store_write(&r->store, &batch);
	mem_batch_finish(&batch);
}

static int by_id(const void *a, const void *b)
{
	return compare_u64(&((const struct mem_record *)a)->id,
			   &((const struct mem_record *)b)->id);
}

/* The order does not depend on earlier loads, so a failure can be reproduced
 * whichever entries have skipped the twin. */
static struct machine *load_shuffled(struct replicas *r)
{
	struct mem_record *records = r->store.rec;
	uint64_t random = r->seed << 32 | machine_index(r->machine);

	if (r->store.n > 1)
		qsort(records, r->store.n, sizeof(*records), by_id);
	for (size_t n = r->store.n; n > 1; n--) {
		size_t i = check_random(&random) % n;
		struct mem_record last = records[n - 1];

		records[n - 1] = records[i];
		records[i] = last;
	}
	struct machine *k = mem_store_load(&r->store, &no_events);

	check(k != NULL, "the snapshot cannot be loaded");
	return k;
}

static void reload_twin(struct replicas *r)
{
	save_changes(r, r->machine);
	machine_destroy(r->twin);
	r->twin = load_shuffled(r);
	machine_set_slice(r->twin, 1); /* Replicas need not agree on this. */
	derived_check(r->machine, r->twin);
}

static void apply(struct machine *k, const struct buf *entry)
{
	check_int(
		machine_apply(k, machine_index(k) + 1, entry->base, entry->len),
		0);
	machine_move_all(k);
}

void replicas_init(struct replicas *r, uint64_t seed)
{
	r->machine = machine_create(&no_events);
	r->seed = seed;
}

void replicas_finish(struct replicas *r)
{
	machine_destroy(r->machine);
	machine_destroy(r->twin);
	mem_store_finish(&r->store);
}

/* The hash includes the answers to requests. */
void replicas_apply(struct replicas *r, const struct buf *entry)
{
	if (r->twin == NULL && !r->skips_twin)
		reload_twin(r);
	apply(r->machine, entry);
	if (r->twin == NULL)
		return;
	apply(r->twin, entry);
	check(machine_hash(r->twin) == machine_hash(r->machine),
	      "the replicas diverge at entry %" PRIu64,
	      machine_index(r->machine));
	reload_twin(r);
}

/* Only one node converts a backup. All replicas load what it has stored. */
void replicas_restore(struct replicas *r, uint64_t wall_us)
{
	const struct machine_new_cluster cluster = {
		.cluster = {{2}},
		.token = machine_last_token(r->machine) + 1000,
		.wall_us = wall_us};

	reload_twin(r);
	machine_reset_for_new_cluster(r->twin, &cluster);
	save_changes(r, r->twin);
	struct machine *restored = load_shuffled(r);

	machine_destroy(r->machine);
	r->machine = restored;
	reload_twin(r);
}
