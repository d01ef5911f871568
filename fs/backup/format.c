/* SPDX-License-Identifier: MIT */
#include "fs/backup/format.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "gossip/base/util.h"

#define MAGIC_BYTES  14
#define HEADER_BYTES (MAGIC_BYTES + 2)
#define LENGTH_BYTES 8
#define SUM_BYTES    8
/* A block is written as soon as it reaches this size. */
#define BLOCK_TARGET (256u << 10)
#define ITEM_MAX     (1u << 30)
#define BLOCK_MAX    (BLOCK_TARGET + 5 + ITEM_MAX)

/* The magic, and version 1. */
static const char file_header[HEADER_BYTES] = "ringfs backup\n\1";

/* ---- Writing ---- */

static void write_bytes(struct backup_writer *w, const void *bytes, size_t len)
{
	if (w->rc == 0)
		w->rc = write_all(w->fd, bytes, len);
}

static void flush_block(struct backup_writer *w)
{
	uint32_t len = htole32((uint32_t)w->items.len);
	uint32_t length[2] = {len, ~len};

	w->sum = XXH3_64bits_withSeed(w->items.base, w->items.len, w->sum);
	buf_u64(&w->items, w->sum);
	write_bytes(w, length, sizeof(length));
	write_bytes(w, w->items.base, w->items.len);
	w->items.len = 0;
}

void backup_write_begin(struct backup_writer *w, int fd)
{
	*w = (struct backup_writer){
		.fd = fd, .sum = XXH3_64bits(file_header, sizeof(file_header))};
	write_bytes(w, file_header, sizeof(file_header));
}

void backup_write(struct backup_writer *w, enum backup_type type,
		  const void *bytes, size_t len)
{
	if (w->rc == 0 && len > ITEM_MAX)
		w->rc = -EFBIG;
	if (w->rc != 0)
		return;
	buf_u8(&w->items, (uint8_t)type);
	buf_chunk(&w->items, bytes, len);
	if (w->items.len >= BLOCK_TARGET)
		flush_block(w);
}

int backup_write_end(struct backup_writer *w)
{
	if (w->items.len > 0)
		flush_block(w);
	flush_block(w);
	free(w->items.base);
	return w->rc;
}

/* ---- Reading ---- */

/* Get the size of the part being read: the file header, a block's length, or
 * the whole block. Returns 0 if the length is corrupt. */
static size_t part_bytes(const struct backup_reader *r)
{
	struct bytes_in in = bytes_in_of(r->part.base, r->part.len);
	uint32_t len = bytes_u32(&in), inverse = bytes_u32(&in);

	if (r->offset == 0)
		return HEADER_BYTES;
	if (in.bad)
		return LENGTH_BYTES;
	if (len != (uint32_t)~inverse || len > BLOCK_MAX)
		return 0;
	return LENGTH_BYTES + (size_t)len + SUM_BYTES;
}

static int read_header(struct backup_reader *r)
{
	if (memcmp(r->part.base, file_header, MAGIC_BYTES) != 0)
		return -EMEDIUMTYPE;
	if (memcmp(r->part.base, file_header, HEADER_BYTES) != 0)
		return -EPROTONOSUPPORT;
	r->sum = XXH3_64bits(file_header, sizeof(file_header));
	return 0;
}

static int read_block(struct backup_reader *r)
{
	struct bytes_in in = bytes_in_of(r->part.base + LENGTH_BYTES,
					 r->part.len - LENGTH_BYTES);
	struct bytes_in items = bytes_part(&in, bytes_left(&in) - SUM_BYTES);
	int rc = 0;

	r->sum = XXH3_64bits_withSeed(items.at, bytes_left(&items), r->sum);
	if (r->sum != bytes_u64(&in))
		return -EUCLEAN;
	r->is_complete = bytes_left(&items) == 0;
	while (rc == 0 && bytes_left(&items) > 0) {
		unsigned type = bytes_u8(&items);
		struct bytes_in item = bytes_chunk(&items);

		if (items.bad)
			rc = -EUCLEAN;
		else if (r->on_item != NULL)
			rc = r->on_item(r->data, type, item.at,
					bytes_left(&item));
	}
	return rc;
}

int backup_feed(struct backup_reader *r, const void *bytes, size_t len)
{
	struct bytes_in in = bytes_in_of(bytes, len);

	while (bytes_left(&in) > 0) {
		if (r->is_complete)
			return -EUCLEAN;
		size_t n = least(bytes_left(&in), part_bytes(r) - r->part.len);

		buf_put(&r->part, bytes_take(&in, n), n);
		if (part_bytes(r) == 0)
			return -EUCLEAN;
		if (r->part.len < part_bytes(r))
			continue;
		int rc = r->offset == 0 ? read_header(r) : read_block(r);

		if (rc != 0)
			return rc;
		r->offset += r->part.len;
		r->part.len = 0;
	}
	return 0;
}

void backup_reader_finish(struct backup_reader *r)
{
	free(r->part.base);
	r->part = (struct buf){0};
}
