/* SPDX-License-Identifier: MIT */
#include "gossip/base/heap.h"

#include "tests/unit/check.h"

#define N_ITEMS 200

struct item {
	uint64_t key;
	uint32_t at;
	bool is_in;
};

static struct item items[N_ITEMS];

static bool is_less(const void *a, const void *b, const void *data)
{
	const struct item *all = data;

	return all[*(const uint32_t *)a].key < all[*(const uint32_t *)b].key;
}

static void on_move(const void *id, uint32_t at, const void *data)
{
	(void)data;
	items[*(const uint32_t *)id].at = at;
}

static const struct heap_order by_key = {sizeof(uint32_t), is_less, on_move,
					 items};

static void check_heap(const struct heap *h)
{
	const uint32_t *ids = h->items;
	uint32_t n = 0;

	for (uint32_t id = 0; id < N_ITEMS; id++) {
		if (!items[id].is_in)
			continue;
		n++;
		check_int(ids[items[id].at], id);
		check(items[ids[0]].key <= items[id].key, "the least is first");
	}
	check_int(h->n, n);
}

/* Few keys, so that many are equal. */
static void change_one(struct heap *h, uint64_t *seed)
{
	uint32_t id = (uint32_t)(check_random(seed) % N_ITEMS);
	struct item *item = &items[id];

	if (item->is_in && check_random(seed) % 2 == 0) {
		heap_remove(h, &by_key, item->at);
		item->is_in = false;
		return;
	}
	item->key = check_random(seed) % 50;
	if (item->is_in)
		heap_replace(h, &by_key, item->at, &id);
	else
		heap_push(h, &by_key, &id);
	item->is_in = true;
}

int main(int argc, char **argv)
{
	uint64_t seed = check_seed(argc, argv), last = 0;
	struct heap h = {0};

	for (int i = 0; i < 20000; i++) {
		change_one(&h, &seed);
		check_heap(&h);
	}
	ok("items track their heap indexes when added, changed and removed");

	for (uint32_t id = 0; id < N_ITEMS; id++)
		items[id].key = check_random(&seed);
	heap_rebuild(&h, &by_key);
	while (heap_first(&h) != NULL) {
		uint32_t id;

		check_heap(&h);
		heap_pop(&h, &by_key, &id);
		check(items[id].key >= last, "they come out in order");
		last = items[id].key;
		items[id].is_in = false;
	}
	check_heap(&h);
	heap_finish(&h);
	ok("a rebuilt heap gives all items in the new order");
	return 0;
}
