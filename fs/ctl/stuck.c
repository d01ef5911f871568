/* SPDX-License-Identifier: MIT */
#include "fs/ctl/stuck.h"

#include "gossip/base/util.h"

#define SLICE 8192 /* keys per loop iteration: 1 to 2 ms */

static bool is_less(const void *a, const void *b, const void *data)
{
	(void)data;
	return *(const uint64_t *)a < *(const uint64_t *)b;
}

static const struct heap_order ascending = {.size = sizeof(uint64_t),
					    .is_before = is_less};

void stuck_begin(struct stuck_search *s, const struct ring *r, uint32_t queue)
{
	assert(!stuck_is_searching(s));
	const uint64_t *ids = ring_list_blocked(r, queue, &s->n_blocked);

	s->ids = xmalloc((s->n_blocked + 1) * sizeof(*ids));
	if (s->n_blocked > 0)
		memcpy(s->ids, ids, s->n_blocked * sizeof(*ids));
}

uint64_t *stuck_continue(struct stuck_search *s, const struct ring *r,
			 size_t *n)
{
	size_t end = least(s->n_examined + SLICE, s->n_blocked);
	uint64_t *ids = s->ids;

	assert(stuck_is_searching(s));
	for (; s->n_examined < end; s->n_examined++)
		if (ring_is_stuck(r, ids[s->n_examined]))
			heap_push(&s->heap, &ascending, &ids[s->n_examined]);
	if (s->n_examined < s->n_blocked)
		return NULL;
	for (size_t i = 0; i < SLICE && s->heap.n > 0; i++)
		heap_pop(&s->heap, &ascending, &ids[s->n_found++]);
	if (s->heap.n > 0)
		return NULL;
	*n = s->n_found;
	s->ids = NULL;
	stuck_finish(s);
	return ids;
}

void stuck_finish(struct stuck_search *s)
{
	free(s->ids);
	heap_finish(&s->heap);
	*s = (struct stuck_search){0};
}
