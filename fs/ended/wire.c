/* SPDX-License-Identifier: MIT */
#include "fs/ended/wire.h"

#include <xxhash.h>

#define WIRE_VERSION 1

enum {
	ITEM_END = 1,
	ITEM_GAP
};

static void put_gap(struct buf *out, const struct ended_gap_range *gap)
{
	buf_u64(out, gap->lineage);
	buf_u64(out, gap->first);
	buf_u64(out, gap->last);
	buf_u64(out, gap->after_us);
	buf_u64(out, gap->until_us);
}

static void get_gap(struct bytes_in *in, struct ended_gap_range *gap)
{
	gap->lineage = bytes_u64(in);
	gap->first = bytes_u64(in);
	gap->last = bytes_u64(in);
	gap->after_us = bytes_u64(in);
	gap->until_us = bytes_u64(in);
}

static void put_rest(struct buf *out, struct bytes_in in)
{
	buf_chunk(out, in.at, bytes_left(&in));
}

void ended_put_queue(struct buf *out, const struct ring_queue *q)
{
	buf_u32(out, q->id);
	buf_u64(out, ring_end_queue_made_us(q));
}

void ended_put_request(struct buf *out, const struct ended_request *r)
{
	buf_u8(out, WIRE_VERSION);
	put_gap(out, &r->gap);
	buf_u64(out, r->selection.since_us);
	buf_u8(out, r->selection.is_newest);
	put_rest(out, r->selection.queues);
	put_rest(out, r->selection.names);
	put_rest(out, r->cursor);
}

void ended_put_end_item(struct buf *out, const void *end, size_t n_bytes)
{
	buf_u8(out, ITEM_END);
	buf_put(out, end, n_bytes);
}

void ended_put_gap_item(struct buf *out, const struct ended_gap_range *gap)
{
	buf_u8(out, ITEM_GAP);
	put_gap(out, gap);
}

bool ended_get_request(struct bytes_in in, struct ended_request *out)
{
	struct ended_selection *s = &out->selection;
	uint8_t version = bytes_u8(&in);

	get_gap(&in, &out->gap);
	s->since_us = bytes_u64(&in);
	s->is_newest = bytes_u8(&in) != 0;
	s->queues = bytes_chunk(&in);
	s->names = bytes_chunk(&in);
	out->cursor = bytes_chunk(&in);
	size_t n = bytes_left(&s->names);

	return !in.bad && version == WIRE_VERSION &&
	       bytes_left(&s->queues) % ENDED_QUEUE_BYTES == 0 &&
	       (n == 0 || s->names.at[n - 1] == '\0');
}

bool ended_get_item(struct bytes_in *items, struct ended_item *out)
{
	uint8_t kind = bytes_u8(items);

	out->is_gap = kind == ITEM_GAP;
	if (!out->is_gap)
		return kind == ITEM_END &&
		       ended_get_details(ended_get_name(items, &out->end),
					 &out->end);
	get_gap(items, &out->gap);
	return !items->bad;
}

uint64_t ended_hash(const struct ring_end *end)
{
	const uint64_t fields[] = {XXH3_64bits(end->name, strlen(end->name)),
				   end->queue, end->claimed_us, end->ended_us};

	return XXH3_64bits(fields, sizeof(fields));
}

uint32_t ended_next_queue(struct bytes_in *queues)
{
	struct bytes_in queue = bytes_part(queues, ENDED_QUEUE_BYTES);

	return bytes_u32(&queue);
}

const char *ended_next_name(struct bytes_in *names)
{
	if (bytes_left(names) == 0)
		return NULL;
	return (const char *)bytes_take(names,
					strlen((const char *)names->at) + 1);
}
