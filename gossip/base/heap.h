/* SPDX-License-Identifier: MIT */
/* A binary min-heap in an array. As with qsort(), the items may be of any type: values,
 * pointers or ids. To remove or reorder an item later, store the index that on_move()
 * reports for it.
 *
 * Each change costs O(log n). The children of item i are 2i + 1 and 2i + 2. All
 * functions are inline, so that the compiler can inline the callbacks of a constant
 * struct heap_order. */
#ifndef GOSSIP_BASE_HEAP_H
#define GOSSIP_BASE_HEAP_H

#include <assert.h>
#include <stdint.h>
#include <string.h>

#include "gossip/base/mem.h"

/* All zeros is an empty heap. */
struct heap {
	void *items;
	uint32_t n, cap;
};

/* Describes the items of a heap. Each callback gets pointers to items, and the member
 * data as its last argument. */
struct heap_order {
	size_t size; /* bytes per item */
	bool (*is_before)(const void *a, const void *b, const void *data);
	/* Called when an item has got a new index. May be NULL. */
	void (*on_move)(const void *item, uint32_t at, const void *data);
	const void *data;
};

static inline void heap_finish(struct heap *h)
{
	free(h->items);
	*h = (struct heap){0};
}

/* Get the least item, or NULL. It is borrowed until the next change. */
static inline void *heap_first(const struct heap *h)
{
	return h->n > 0 ? h->items : NULL;
}

static inline void *heap_item(const struct heap *h, const struct heap_order *o,
			      size_t at)
{
	return (char *)h->items + at * o->size;
}

static inline void heap_store(struct heap *h, const struct heap_order *o,
			      size_t at, const void *item)
{
	memcpy(heap_item(h, o, at), item, o->size);
	if (o->on_move != NULL)
		o->on_move(item, (uint32_t)at, o->data);
}

/* Replace the item at an index, and restore the order. This also reorders an
 * item whose key has changed. item is copied; it must not point to one of the
 * heap's n items. */
static inline void heap_replace(struct heap *h, const struct heap_order *o,
				size_t at, const void *item)
{
	assert(at < h->n);
	while (at > 0) {
		const void *parent = heap_item(h, o, (at - 1) / 2);

		if (!o->is_before(item, parent, o->data))
			break;
		heap_store(h, o, at, parent);
		at = (at - 1) / 2;
	}
	for (size_t child; (child = 2 * at + 1) < h->n; at = child) {
		if (child + 1 < h->n &&
		    o->is_before(heap_item(h, o, child + 1),
				 heap_item(h, o, child), o->data))
			child++;
		if (!o->is_before(heap_item(h, o, child), item, o->data))
			break;
		heap_store(h, o, at, heap_item(h, o, child));
	}
	heap_store(h, o, at, item);
}

/* Add a copy of item. */
static inline void heap_push(struct heap *h, const struct heap_order *o,
			     const void *item)
{
	if (h->n == h->cap) {
		assert(h->cap <= UINT32_MAX / 2);
		h->cap = h->cap > 0 ? 2 * h->cap : 4;
		h->items = xrealloc(h->items, h->cap * o->size);
	}
	h->n++;
	heap_replace(h, o, h->n - 1, item);
}

/* Remove the item at an index; 0 is the least one. */
static inline void heap_remove(struct heap *h, const struct heap_order *o,
			       size_t at)
{
	assert(at < h->n);
	if (at != --h->n)
		heap_replace(h, o, at, heap_item(h, o, h->n));
}

/* Remove the least item, and copy it to out. */
static inline void heap_pop(struct heap *h, const struct heap_order *o,
			    void *out)
{
	assert(h->n > 0);
	memcpy(out, h->items, o->size);
	heap_remove(h, o, 0);
}

/* Restore the order after the keys of many items have changed. */
static inline void heap_rebuild(struct heap *h, const struct heap_order *o)
{
	void *item = xmalloc(o->size);
	uint32_t n = h->n;

	for (h->n = 0; h->n < n;) {
		memcpy(item, heap_item(h, o, h->n), o->size);
		heap_push(h, o, item);
	}
	free(item);
}

#endif
