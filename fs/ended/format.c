/* SPDX-License-Identifier: MIT */
#include "fs/ended/format.h"

#include <assert.h>
#include <xxhash.h>

#define SUMMED_AT 12 /* the offset of the bytes that the checksum covers */

/* The NUL keeps a key's name or item from containing the magic. */
static const uint8_t magic[4] = {0xe5, 'N', 0, 1};

static void put_string(struct buf *out, const char *s)
{
	buf_put(out, s, strlen(s) + 1);
}

void ended_put_end(struct buf *out, const struct ring_end *end)
{
	size_t at = out->len;

	buf_u16(out, 0);
	buf_u32(out, end->queue);
	buf_u64(out, end->queue_made_us);
	put_string(out, end->name);
	buf_u64(out, end->index);
	buf_u64(out, end->claimed_us);
	buf_u64(out, end->began_us);
	buf_u64(out, end->ended_us);
	buf_u32(out, end->n_attempts);
	buf_u8(out, (uint8_t)end->kind);
	buf_u8(out, (uint8_t)end->verdict.result);
	buf_u8(out, (uint8_t)end->verdict.cause);
	put_string(out, end->item);
	put_string(out, end->group);
	put_string(out, end->node);
	put_string(out, end->error);
	if (end->closer != 0 || end->failed_us != 0) {
		buf_u32(out, end->closer);
		buf_u64(out, end->failed_us);
	}
	uint16_t size = htole16((uint16_t)(out->len - at - sizeof(size)));

	memcpy(out->base + at, &size, sizeof(size));
}

void ended_put_block(struct buf *out, const struct ended_block *block)
{
	size_t at = out->len;
	size_t size = ENDED_HEAD_BYTES + bytes_left(&block->ends);

	buf_put(out, magic, sizeof(magic));
	buf_u64(out, 0);
	buf_u32(out, (uint32_t)size);
	buf_u64(out, block->serial);
	buf_u64(out, block->written_us);
	buf_u64(out, block->after_us);
	buf_u64(out, block->mark.lineage);
	buf_u64(out, block->mark.at.index);
	buf_u64(out, block->mark.at.log_ms);
	buf_u64(out, block->mark.at.wall_us);
	buf_u64(out, block->mark.newest_us);
	buf_u32(out, block->mark.n_ends);
	buf_u8(out, block->mark.is_settled);
	buf_put(out, block->ends.at, bytes_left(&block->ends));
	assert(out->len - at == size && size <= ENDED_BLOCK_BYTES_MAX);
	uint64_t sum = htole64(
		XXH3_64bits(out->base + at + SUMMED_AT, size - SUMMED_AT));

	memcpy(out->base + at + sizeof(magic), &sum, sizeof(sum));
}

/* Consume the block at the start of in, if it is intact. */
static bool get_intact_block(struct bytes_in *in, struct ended_block *out)
{
	struct bytes_in rest = *in;
	const uint8_t *start = bytes_take(&rest, sizeof(magic));
	uint64_t sum = bytes_u64(&rest);
	uint32_t size = bytes_u32(&rest);

	if (rest.bad || memcmp(start, magic, sizeof(magic)) != 0 ||
	    size < ENDED_HEAD_BYTES || size > ENDED_BLOCK_BYTES_MAX ||
	    size > bytes_left(in) ||
	    sum != XXH3_64bits(start + SUMMED_AT, size - SUMMED_AT))
		return false;
	out->serial = bytes_u64(&rest);
	out->written_us = bytes_u64(&rest);
	out->after_us = bytes_u64(&rest);
	out->mark.lineage = bytes_u64(&rest);
	out->mark.at.index = bytes_u64(&rest);
	out->mark.at.log_ms = bytes_u64(&rest);
	out->mark.at.wall_us = bytes_u64(&rest);
	out->mark.newest_us = bytes_u64(&rest);
	out->mark.n_ends = bytes_u32(&rest);
	out->mark.is_settled = bytes_u8(&rest) != 0;
	out->ends = bytes_part(&rest, size - ENDED_HEAD_BYTES);
	*in = rest;
	return true;
}

bool ended_get_block(struct bytes_in *in, bool is_last, struct ended_block *out)
{
	while (!get_intact_block(in, out)) {
		if (bytes_left(in) < (is_last ? 1 : ENDED_BLOCK_BYTES_MAX))
			return false;
		bytes_take(in, 1);
	}
	return true;
}

static const char *get_string(struct bytes_in *in, size_t most)
{
	size_t left = bytes_left(in);
	size_t len = left > 0 ? strnlen((const char *)in->at, left) : 0;
	const uint8_t *s = bytes_take(in, len + 1);

	in->bad |= len > most;
	return in->bad ? "" : (const char *)s;
}

struct bytes_in ended_get_name(struct bytes_in *ends, struct ring_end *out)
{
	struct bytes_in in = bytes_part(ends, bytes_u16(ends));

	out->queue = bytes_u32(&in);
	out->queue_made_us = bytes_u64(&in);
	out->name = get_string(&in, RING_NAME_MAX);
	return in;
}

bool ended_get_details(struct bytes_in details, struct ring_end *out)
{
	struct bytes_in *in = &details;

	out->index = bytes_u64(in);
	out->claimed_us = bytes_u64(in);
	out->began_us = bytes_u64(in);
	out->ended_us = bytes_u64(in);
	out->n_attempts = bytes_u32(in);
	out->kind = bytes_u8(in);
	out->verdict.result = bytes_u8(in);
	out->verdict.cause = bytes_u8(in);
	out->item = get_string(in, RING_ITEM_MAX);
	out->group = get_string(in, RING_NAME_MAX);
	out->node = get_string(in, RING_NAME_MAX);
	out->error = get_string(in, RING_ERROR_MAX);
	bool has_more = bytes_left(in) > 0;

	out->closer = has_more ? bytes_u32(in) : 0;
	out->failed_us = has_more ? bytes_u64(in) : 0;
	return !in->bad && out->kind < RING_N_END_KINDS &&
	       out->verdict.result < RING_N_RESULTS &&
	       out->verdict.cause < RING_N_CAUSES;
}
