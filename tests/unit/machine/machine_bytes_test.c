/* SPDX-License-Identifier: MIT */
/* The key machine's bytes: damaged entries, the store, and the time and memory
 * that many keys take. */
#include <errno.h>
#include <malloc.h>

#include "tests/unit/machine/machine_rig.h"
#include "tests/unit/machine/mem_store.h"

/* ---- Bytes ---- */

static void full_entry(struct rig *g, struct buf *e)
{
	struct ring_op ops[] = {
		{.type = RING_CLAIM, .name = "x", .note = "n", .note_len = 1},
		{.type = RING_NOTE, .name = "x", .note = "mm", .note_len = 2},
		{.type = RING_FINISH, .name = "x", .id = 1, .token = 2}};
	struct machine_up u = up_of(g, 1);
	struct machine_share s = {.id = g->me[0].id,
				  .boot = g->me[0].boot,
				  .epoch = g->me[0].epoch,
				  .weight = 50};

	u.boot = 1;
	machine_entry_begin(e, 1, 1);
	machine_put_request(e, &g->me[0], ops, 3);
	machine_put_up(e, &u);
	machine_put_share(e, &s);
	machine_put_down(e, &g->me[0].id, g->me[0].boot, g->me[0].epoch,
			 RING_LEFT);
}

/* A bad entry must not change the machine. False: it was bad. */
static bool feed(struct rig *g, const uint8_t *bytes, size_t len)
{
	uint64_t before = machine_hash(g->k);
	uint8_t *copy = xmalloc(len + 1); /* a sanitizer finds reads past it */
	int rc;

	memcpy(copy, bytes, len);
	rc = machine_check(copy, len);
	if (rc == 0)
		rc = machine_apply(g->k, ++g->index, copy, len);
	else
		check_int(machine_apply(g->k, g->index + 1, copy, len), rc);
	check(rc == 0 || machine_hash(g->k) == before, "unchanged when bad");
	free(copy);
	return rc == 0;
}

static void test_damage(uint64_t seed)
{
	struct rig *g = rig_new(RING_CLAIMS_ANY, 1);
	struct buf e = {0};
	size_t n_good = 0;

	g->quiet = true;
	full_entry(g, &e);
	for (size_t len = 0; len < e.len; len++)
		n_good += feed(g, e.base, len);
	check_int(n_good, 4); /* cut after the header, or after an item */
	for (int i = 0; i < 20000; i++) {
		size_t at_byte = check_random(&seed) % e.len;
		uint8_t was = e.base[at_byte];

		e.base[at_byte] ^= (uint8_t)(1 + check_random(&seed) % 255);
		n_good += feed(g, e.base, e.len);
		if (i % 2) /* half of the damage stays */
			e.base[at_byte] = was;
		if (i % 32 == 0) {
			e.len = 0;
			full_entry(g, &e);
		}
	}
	check(n_good > 100, "some are good: %zu", n_good);
	ok("entries that are cut or damaged change nothing, or are applied as "
	   "a whole");

	e.len = 0;
	machine_entry_begin(&e, 1, 1);
	machine_put_settings(&e, machine_cluster(g->k), machine_settings(g->k));
	check(!feed(g, e.base, e.len), "settings come once");
	machine_destroy(g->k);
	g->k = machine_create(&(struct machine_events){0});
	e.len = 0;
	full_entry(g, &e);
	check(!feed(g, e.base, e.len), "settings come first");
	ok("settings come only once, and first");
	free(e.base);
	rig_free(g);
}

static void test_time(void)
{
	struct rig *g = rig_new(RING_CLAIMS_ANY, 1);
	uint64_t now = machine_now_ms(g->k);

	g->e.len = 0;
	machine_entry_begin(&g->e, now + 5, 77);
	check_int(apply(g), 0);
	check_int(machine_now_ms(g->k), now + 5);
	g->e.len = 0;
	machine_entry_begin(&g->e, 3, 77);
	check_int(apply(g), 0);
	check_int(machine_now_ms(g->k), now + 5);
	check_int(machine_index(g->k), g->index);
	ok("holes 23: the machine's time never goes back");
	rig_free(g);
}

/* ---- The store ---- */

static void collect(struct rig *g, struct mem_store *s, size_t n_records)
{
	struct store_batch b = {0};

	machine_collect(g->k, &b);
	check_int(b.n_records, n_records);
	mem_store_write(s, &b);
	mem_batch_finish(&b);
}

/* Between the slices, keys on either side of them change, end and begin. */
static void test_slices(void)
{
	struct rig *g = rig_new(RING_CLAIMS_ANY, 1);
	struct mem_store s = {0};
	char name[16];

	for (int i = 0; i < 100; i++) {
		snprintf(name, sizeof(name), "k%d", i);
		check_int(op(g, 0, RING_CLAIM, name), 0);
	}
	machine_set_slice(g->k, 4);
	for (int round = 0, i = 0; round < 3; round++) {
		uint64_t hash = machine_hash(g->k);
		struct store_batch b = {0};
		int first = i;

		for (; !machine_collect_slice(g->k, &b); i++) {
			snprintf(name, sizeof(name), "k%d", i * 37 % 100);
			check_int(
				op(g, 0, i % 2 ? RING_FINISH : RING_PARK, name),
				0);
			snprintf(name, sizeof(name), "new%d", i);
			check_int(op(g, 0, RING_CLAIM, name), 0);
		}
		check(i > first, "round %d took one slice", round);
		mem_store_write(&s, &b);
		mem_batch_finish(&b);
		struct machine *k =
			mem_store_load(&s, &(struct machine_events){0});

		check(k != NULL && machine_hash(k) == hash, "round %d", round);
		machine_destroy(k);
	}
	ok("holes 31: a snapshot in slices is as of its first one");
	mem_store_finish(&s);
	rig_free(g);
}

static void test_store(void)
{
	struct rig *g = rig_new(RING_CLAIMS_ANY, 3);
	struct mem_store s = {0};
	struct store_batch b = {0};
	struct machine *k;

	check_int(op(g, 0, RING_CLAIM, "a"), 0);
	check_int(op(g, 0, RING_CLAIM, "b"), 0);
	check_int(op(g, 0, RING_CLAIM, "brief"), 0);
	check_int(op(g, 0, RING_FINISH, "brief"), 0);
	collect(g, &s, 2);
	collect(g, &s, 0);
	check_int(op(g, 0, RING_GIVE, "a"), 0);
	check_int(op(g, 0, RING_PARK, "a"), 0);
	check_int(op(g, 0, RING_FINISH, "b"), 0);
	machine_collect(g->k, &b);
	check_int(b.n_records, 2);
	check_int(op(g, 0, RING_CLAIM, "c"), 0);
	mem_store_write(&s, &b);
	mem_batch_finish(&b);
	collect(g, &s, 1);
	check_int(s.n, 2);
	k = mem_store_load(&s, &(struct machine_events){0});
	check(k != NULL && machine_hash(k) == machine_hash(g->k), "equal");
	ok("only changes are collected, and they can be loaded again");
	machine_destroy(k);

	for (size_t i = 0; i < s.meta.len; i++) {
		s.meta.base[i] ^= 0x10;
		check(mem_store_load(&s, &(struct machine_events){0}) == NULL,
		      "meta byte %zu", i);
		s.meta.base[i] ^= 0x10;
	}
	for (size_t i = 0; i < s.rec[0].len; i++) {
		((uint8_t *)s.rec[0].bytes)[i] ^= 0x10;
		check(mem_store_load(&s, &(struct machine_events){0}) == NULL,
		      "record byte %zu", i);
		((uint8_t *)s.rec[0].bytes)[i] ^= 0x10;
	}
	ok("a store with a changed byte is refused");
	mem_store_finish(&s);
	rig_free(g);
}

/* ---- Many ---- */

/* Of processor time, because the machine may be busy. */
static double seconds(void)
{
	struct timespec t;

	clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &t);
	return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

static void test_down_many(void)
{
	struct rig *g = rig_new(RING_CLAIMS_ANY, 4);
	uint64_t token = 0;
	size_t n, least = SIZE_MAX;
	const uint64_t *ids;
	double t;

	g->quiet = true;
	claim_many(g, 100000, "k");
	check_int(g->n_keys, 100000);
	t = seconds();
	down(g, 0, RING_DEAD);
	t = seconds() - t;
	check_int(g->n_keys, 100000);
	for (uint32_t i = 1; i < 4; i++) {
		ids = machine_list(g->k, RING_VIEW_RECOVER, i, &n);
		least = n < least ? n : least;
		for (size_t j = 0; j < n; j++) {
			const struct ring_key *key;

			key = machine_find_id(g->k, ids[j]);
			token = token ? token : key->token;
			check_int(key->token, token);
			check_int(key->reason, RING_DEAD);
		}
	}
	check(least > 20000, "spread over all, least %zu", least);
	check(t < 5.0, "%.3f s", t); /* quadratic, it would be minutes */
	ok("100,000 keys of a dead node go to other nodes in %.0f ms", t * 1e3);
	rig_free(g);
}

/* Claim many keys, finish most of them in random order, and claim them again.
 * Tables and lists grow and shrink, and must lose nothing. */
static void test_churn(uint64_t seed)
{
	enum {
		N = 20000
	};
	struct rig *g = rig_new(RING_CLAIMS_ANY, 1);
	bool *gone = xcalloc(N, sizeof(*gone));
	size_t left = N;
	char name[16];

	g->quiet = true;
	claim_many(g, N, "k");
	while (left > 50) {
		size_t i = check_random(&seed) % N;

		snprintf(name, sizeof(name), "k%07zu", i);
		check_int(op(g, 0, RING_FINISH, name), gone[i] ? -ENOENT : 0);
		left -= !gone[i];
		gone[i] = true;
		check_int(count(g, RING_VIEW_OWNED, 0), left);
	}
	for (size_t i = 0; i < N; i++) {
		snprintf(name, sizeof(name), "k%07zu", i);
		check_int(find(g, name) == NULL, gone[i]);
	}
	claim_many(g, N, "k");
	check_int(g->n_keys, N - left);
	check_int(count(g, RING_VIEW_KEYS, 0), N);
	ok("%d keys come and go, and none is lost", N);
	free(gone);
	rig_free(g);
}

/* With 98,305 keys the tables have just doubled, and still have their former
 * places, too, so that each key takes most. */
static void test_memory(void)
{
	struct rig *g = rig_new(RING_CLAIMS_ANY, 1);
	size_t n = 98305, before, each;
	struct store_batch b = {0};

	g->quiet = true;
	before = mallinfo2().uordblks + mallinfo2().hblkhd;
	claim_many(g, n, "k");
	machine_collect(g->k, &b);
	mem_batch_finish(&b);
	free(g->e.base);
	g->e = (struct buf){0};
	check_int(op(g, 0, RING_TAKE, "absent"), -ENOENT); /* drops answers */
	each = (mallinfo2().uordblks + mallinfo2().hblkhd - before) / n - 8;
	if (before == 0) { /* a sanitizer's allocator, which does not count */
		rig_free(g);
		return;
	}
	check(each <= 230, "%zu bytes", each);
	ok("a key takes %zu bytes, without its name of 8", each);
	rig_free(g);
}

int main(int argc, char **argv)
{
	uint64_t seed = check_seed(argc, argv);

	test_damage(seed);
	test_time();
	test_store();
	test_slices();
	test_down_many();
	test_churn(seed);
	test_memory();
	return 0;
}
