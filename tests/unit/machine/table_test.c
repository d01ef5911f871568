/* SPDX-License-Identifier: MIT */
/* The tables of keys: each key is found at any moment, also while the keys move
 * to a larger or smaller table. */
#include "ring/machine/machine_impl.h"

#include <stdio.h>
#include <string.h>

#include "ring/machine/placement.h"
#include "tests/unit/check.h"

enum {
	N = 500,
	STEPS = 20000,
	MANY = 32000 /* nearly as many as fit into 32768 buckets */
};

static struct machine m;
static struct ring_key *keys[N];

static void name_of(size_t i, char name[16])
{
	snprintf(name, 16, "k%zu", i);
}

static void change(size_t i)
{
	char name[16];

	if (keys[i] != NULL) {
		table_remove(&m.by_name, keys[i]);
		table_remove(&m.by_id, keys[i]);
		key_free(keys[i]);
		keys[i] = NULL;
		return;
	}
	name_of(i, name);
	keys[i] = key_alloc(name, strlen(name));
	keys[i]->id = i + 1;
	table_insert(&m.by_name, keys[i]);
	table_insert(&m.by_id, keys[i]);
}

static void check_all(void)
{
	char name[16];

	for (size_t i = 0; i < N; i++) {
		name_of(i, name);
		check(machine_find(&m, name, strlen(name)) == keys[i], "%s",
		      name);
		check(machine_find_id(&m, i + 1) == keys[i], "life of %s",
		      name);
	}
}

/* The number of keys goes up and down, so that both tables often change their
 * size while the last change is not complete. */
static void test_random(uint64_t seed)
{
	bool grows = true;
	size_t n = 0;

	table_init(&m);
	for (int step = 0; step < STEPS; step++) {
		size_t i = check_random(&seed) % N;

		if ((keys[i] == NULL) != grows && check_random(&seed) % 8 > 0)
			continue;
		n = keys[i] == NULL ? n + 1 : n - 1;
		change(i);
		check_int(m.by_name.n, n);
		check_all();
		grows = n == 0 || (grows && n < N * 9 / 10);
	}
	table_finish(&m);
	ok("each key is found, also while a table changes its size");
}

/* Count the keys that a search for each key of t looks at, on average. */
static double cost_of(const struct table *t)
{
	size_t sum = 0;

	for (size_t i = 0; i <= t->now.mask; i++) {
		size_t n = 0;

		for (const struct ring_key *key = t->now.at[i]; key != NULL;
		     key = slot_of(key)->next[t->kind])
			sum += ++n;
	}
	return (double)sum / (double)t->n;
}

/* Get a new name in the first sixteenth of the ring. */
static void choose_name(char name[16])
{
	static size_t i;

	do
		name_of(i++, name);
	while (placement_vnode(name, strlen(name), 16) != 0);
}

static void test_chosen(uint64_t gap)
{
	static struct machine k;
	char name[16];

	k = (struct machine){0};
	table_init(&k);
	table_reserve(&k.by_name, MANY);
	table_reserve(&k.by_id, MANY);
	for (uint64_t i = 0; i < MANY; i++) {
		choose_name(name);
		struct ring_key *key = key_alloc(name, strlen(name));

		key->id = 1 + i * gap;
		table_insert(&k.by_name, key);
		table_insert(&k.by_id, key);
	}
	check(cost_of(&k.by_name) < 2, "%.1f names", cost_of(&k.by_name));
	check(cost_of(&k.by_id) < 2, "%.1f lives", cost_of(&k.by_id));
	check(gap > 1 || cost_of(&k.by_id) == 1, "consecutive lives collide");
	table_finish(&k);
}

int main(int argc, char **argv)
{
	/* The last one defeats a multiplication by the golden ratio. */
	static const uint64_t gaps[] = {1, 3, 16, 32768, 16 * 46368};

	test_random(check_seed(argc, argv));
	for (size_t i = 0; i < sizeof(gaps) / sizeof(gaps[0]); i++)
		test_chosen(gaps[i]);
	ok("names of one vnode, and lives at equal distances, do not collide");
	return 0;
}
