/* SPDX-License-Identifier: MIT */
#include "fs/ctl/brake.h"

#include <stdlib.h>

#include "gossip/base/mem.h"
#include "ring/queues.h"

/* Once `limit` keys are parked, they count as failing for only this much longer.
 * That is enough for their batch to halt. If the session is still running then, the
 * keys belong to another batch, and must not block it forever. */
#define PARKED_MS 5000

void brake_finish(struct brake *b)
{
	free(b->keys);
	*b = (struct brake){0};
}

struct failing *brake_find(const struct brake *b, uint64_t id)
{
	for (size_t i = 0; i < b->n; i++)
		if (b->keys[i].id == id)
			return &b->keys[i];
	return NULL;
}

void brake_add(struct brake *b, uint64_t id)
{
	if (b->limit == 0 || b->n == BRAKE_MAX || brake_find(b, id) != NULL)
		return;
	b->keys = xgrown(b->keys, b->n, &b->cap, sizeof(*b->keys));
	b->keys[b->n++] = (struct failing){.id = id};
}

/* Return whether key, which has failed before, still counts towards the limit. A
 * running key does, because its failure may not be committed yet. */
static bool is_failing(const struct ring *ring, const struct ring_key *key,
		       bool counts_parked)
{
	if (key == NULL || key->state == RING_DONE)
		return false;
	if (key->state == RING_PARKED)
		return counts_parked;
	return ring_counts_as_running(ring, key) || key->attempts > 0;
}

void brake_prune(struct brake *b, const struct ring *ring, uint64_t now_ms)
{
	bool counts_parked =
		b->parked_ms == 0 || now_ms < b->parked_ms + PARKED_MS;
	size_t n = 0, n_parked = 0;

	for (size_t i = 0; i < b->n; i++) {
		const struct ring_key *key = ring_find_id(ring, b->keys[i].id);

		if (!b->keys[i].is_being_taken &&
		    !is_failing(ring, key, counts_parked))
			continue;
		b->keys[n++] = b->keys[i];
		n_parked += key != NULL && key->state == RING_PARKED;
	}
	b->n = n;
	if (n_parked == 0 || n_parked < b->limit)
		b->parked_ms = 0;
	else if (b->parked_ms == 0)
		b->parked_ms = now_ms;
}

void brake_save(const struct brake *b, struct buf *out)
{
	buf_u64(out, b->limit);
	buf_u32(out, (uint32_t)b->n);
	for (size_t i = 0; i < b->n; i++)
		buf_u64(out, b->keys[i].id);
}

void brake_load(struct brake *b, struct bytes_in *in)
{
	b->limit = bytes_u64(in);
	for (uint32_t n = bytes_u32(in); n > 0 && !in->bad; n--)
		brake_add(b, bytes_u64(in));
}
