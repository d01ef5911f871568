/* SPDX-License-Identifier: MIT */
/* libFuzzer: bytes as an entry for a machine of two nodes with a few keys, or,
 * by the first byte, as a record or a meta of the store. A bad entry changes
 * nothing; a good one leaves a machine that can be stored and loaded.
 *
 * clang -fsanitize=fuzzer,address,undefined, with entry.c, machine*.c,
 * location.c and buf.c of ring/. */
#include <assert.h>
#include <string.h>

#include "gossip/base/mem.h"
#include "ring/disk/store.h"
#include "ring/machine/machine.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const struct machine_events deaf;

static void build(struct machine *k)
{
	static const struct gossip_id ids[2] = {{{1}}, {{2}}};
	struct ring_settings s = {.vnodes = 16,
				  .claims = RING_CLAIMS_ANY,
				  .max_attempts = 2,
				  .keep_s = 1};
	struct machine_up one = {.id = ids[0],
				 .life = ids[0],
				 .boot = 1,
				 .weight = 1,
				 .name = "one"};
	struct machine_up two = {.id = ids[1],
				 .life = ids[1],
				 .boot = 1,
				 .weight = 1,
				 .name = "two"};
	struct machine_origin origin = {ids[0], 1, 1, 1, 1, 0};
	struct ring_op ops[] = {
		{.type = RING_CLAIM, .name = "a", .note = "n", .note_len = 1},
		{.type = RING_SUBMIT, .name = "b"},
		{.type = RING_CLAIM, .name = "c"},
		{.type = RING_PARK, .name = "c"},
		{.type = RING_CLAIM, .name = "d"},
		{.type = RING_GIVE, .name = "d", .note = "why", .note_len = 3},
		{.type = RING_CLAIM, .name = "e"},
		{.type = RING_KEEP, .name = "e"},
		{.type = RING_CLAIM, .name = "f"},
		{.type = RING_RETURN, .name = "f"},
		{.type = RING_ELECT, .name = "g"},
		{.type = RING_MEMORY, .name = "", .token = 1, .as_owner = true},
	};
	struct machine_share share = {.id = ids[1],
				      .boot = 1,
				      .epoch = 1,
				      .weight = 1,
				      .is_draining = true};
	struct machine_balance balance = {
		.from = ids[0], .to = ids[1], .epoch = 1, .n = 1};
	struct buf b = {0};
	int rc;

	machine_entry_begin(&b, 1, 1);
	machine_put_settings(&b, &ids[0], &s);
	machine_put_up(&b, &one);
	machine_put_up(&b, &two);
	machine_put_share(&b, &share);
	machine_put_request(&b, &origin, ops, sizeof(ops) / sizeof(*ops));
	machine_put_balance(&b, &balance);
	rc = machine_apply(k, 1, b.base, b.len);
	assert(rc == 0);
	(void)rc;
	free(b.base);
}

/* One leads, one waits. */
static void add_candidates(struct machine *k)
{
	uint64_t id = machine_election(k, "g", 1)->id;
	struct machine_origin origin = {{{1}}, 1, 1, 2, 2, 0};
	struct ring_op ops[] = {
		{.type = RING_STAND, .name = "", .id = id, .token = 1},
		{.type = RING_STAND, .name = "", .id = id, .token = 2},
	};
	struct buf b = {0};
	int rc;

	machine_entry_begin(&b, 1, 1);
	machine_put_request(&b, &origin, ops, 2);
	rc = machine_apply(k, 2, b.base, b.len);
	assert(rc == 0 && machine_election(k, "g", 1)->n_candidates == 2);
	(void)rc;
	free(b.base);
}

static void load_same(struct machine *k)
{
	struct machine *other = machine_create(&deaf);
	struct store_batch batch = {0};
	struct bytes_in r;
	int rc = 0;

	machine_collect(k, &batch);
	r = bytes_in_of(batch.records.base, batch.records.len);
	while (bytes_left(&r) > 0 && rc == 0) {
		uint32_t len;

		bytes_u64(&r);
		len = bytes_u32(&r);
		rc = machine_load_key(other, bytes_take(&r, len), len);
	}
	if (rc == 0)
		rc = machine_load_meta(other, batch.meta.base, batch.meta.len);
	if (rc == 0)
		rc = machine_load_end(other);
	if (rc != 0 || machine_hash(other) != machine_hash(k))
		abort();
	machine_destroy(other);
	free(batch.records.base);
	free(batch.meta.base);
}

static void as_entry(const uint8_t *data, size_t size)
{
	struct machine *k = machine_create(&deaf);
	uint64_t before;

	build(k);
	add_candidates(k);
	before = machine_hash(k);
	machine_set_slice(k, 1);
	if (machine_apply(k, 3, data, size) == 0)
		load_same(k);
	else if (machine_hash(k) != before)
		abort();
	machine_destroy(k);
}

static void as_store(const uint8_t *data, size_t size, bool meta)
{
	struct machine *k = machine_create(&deaf);
	int rc = meta ? machine_load_meta(k, data, size)
		      : machine_load_key(k, data, size);

	if (rc == 0)
		machine_load_end(k);
	machine_destroy(k);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	if (size == 0)
		return 0;
	if (data[0] == 0)
		as_entry(data + 1, size - 1);
	else
		as_store(data + 1, size - 1, data[0] & 1);
	return 0;
}
