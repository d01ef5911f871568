/* SPDX-License-Identifier: MIT */
/* Each record is a chunk (buf.h), and a reader ignores extra bytes at its end.
 * Sizes are in bytes; a text has its length in one byte.
 *
 *	name	id 8, claimed_us 8, attempt 4
 *	append	name, former 4, flags 1, stream 1, sizes 8 + 8, chunk of bytes,
 *		optionally payer 4
 *	query	name, queue text, key text, stream 1, at 8, max_len 4,
 *		optionally receipt 1, pressure 1, node text, wants_location 1,
 *		and then optionally is_crowded 1
 *	answer	name, state 1, flags 1, node text, size 8, at 8,
 *		chunk of bytes */
#include "fs/output/wire.h"

#include <inttypes.h>

/* ---- Parts of records ---- */

/* Returns the record's offset in out, for end_record(). */
static size_t begin_record(struct buf *out, const struct output_name *name)
{
	size_t start = out->len;

	buf_u32(out, 0);
	buf_u64(out, name->id);
	buf_u64(out, name->claimed_us);
	buf_u32(out, name->attempt);
	return start;
}

/* Fill in the record's length, including n_more bytes that the caller will append. */
static void end_record(struct buf *out, size_t start, size_t n_more)
{
	struct bytes_out length = bytes_out_of(out->base + start, 4);

	bytes_put_u32(&length, (uint32_t)(out->len + n_more - start - 4));
}

static struct bytes_in get_record(struct bytes_in *in, struct output_name *name)
{
	struct bytes_in record = bytes_chunk(in);

	name->id = bytes_u64(&record);
	name->claimed_us = bytes_u64(&record);
	name->attempt = bytes_u32(&record);
	return record;
}

static void put_text(struct buf *out, const char *text)
{
	buf_u8(out, (uint8_t)strlen(text));
	buf_put(out, text, strlen(text));
}

static void get_text(struct bytes_in *in, char text[RING_NAME_MAX + 1])
{
	uint8_t len = bytes_u8(in);

	bytes_copy(in, text, len);
	text[len] = '\0';
}

/* Read a position in a stream. Reject huge values, because SQLite's integers are
 * signed. */
static uint64_t get_position(struct bytes_in *in)
{
	uint64_t position = bytes_u64(in);

	in->bad |= position > INT64_MAX / 2;
	return position;
}

static const void *get_piece(struct bytes_in *in, uint32_t max, uint32_t *len)
{
	*len = bytes_u32(in);
	in->bad |= *len > max;
	return bytes_take(in, *len);
}

/* ---- Records ---- */

void output_put_append(struct buf *out, const struct output_append *a)
{
	size_t start = begin_record(out, &a->name);

	buf_u32(out, a->former);
	buf_u8(out, a->flags);
	buf_u8(out, a->stream);
	buf_u64(out, a->sizes[OUTPUT_STDOUT]);
	buf_u64(out, a->sizes[OUTPUT_STDERR]);
	buf_chunk(out, a->bytes, a->len);
	if (a->payer != 0)
		buf_u32(out, a->payer);
	end_record(out, start, 0);
}

bool output_get_append(struct bytes_in *in, struct output_append *a)
{
	if (bytes_left(in) == 0)
		return false;
	struct bytes_in record = get_record(in, &a->name);

	a->former = bytes_u32(&record);
	a->flags = bytes_u8(&record);
	a->stream = bytes_u8(&record);
	a->sizes[OUTPUT_STDOUT] = get_position(&record);
	a->sizes[OUTPUT_STDERR] = get_position(&record);
	a->bytes = get_piece(&record, OUTPUT_APPEND_BYTES, &a->len);
	a->payer = bytes_left(&record) >= 4 ? bytes_u32(&record) : 0;
	in->bad |= record.bad || a->stream >= OUTPUT_N_STREAMS ||
		   a->len > a->sizes[a->stream];
	return !in->bad;
}

void output_put_query(struct buf *out, const struct output_query *q)
{
	size_t start = begin_record(out, &q->name);

	put_text(out, q->queue);
	put_text(out, q->key);
	buf_u8(out, q->stream);
	buf_u64(out, q->at);
	buf_u32(out, q->max_len);
	if (q->receipt != 0 || q->pressure != 0 || q->node[0] != '\0' ||
	    q->wants_location || q->is_crowded || q->is_only_here) {
		buf_u8(out, q->receipt);
		buf_u8(out, q->pressure);
		put_text(out, q->node);
		buf_u8(out, q->wants_location);
	}
	if (q->is_crowded || q->is_only_here)
		buf_u8(out, q->is_crowded);
	if (q->is_only_here)
		buf_u8(out, 1);
	end_record(out, start, 0);
}

bool output_get_query(struct bytes_in *in, struct output_query *q)
{
	if (bytes_left(in) == 0)
		return false;
	struct bytes_in record = get_record(in, &q->name);

	get_text(&record, q->queue);
	get_text(&record, q->key);
	q->stream = bytes_u8(&record);
	q->at = get_position(&record);
	q->max_len = bytes_u32(&record);
	q->receipt = bytes_left(&record) > 0 ? bytes_u8(&record) : 0;
	q->pressure = bytes_left(&record) > 0 ? bytes_u8(&record) : 0;
	q->node[0] = '\0';
	if (bytes_left(&record) > 0)
		get_text(&record, q->node);
	q->wants_location = bytes_left(&record) > 0 && bytes_u8(&record) != 0;
	q->is_crowded = bytes_left(&record) > 0 && bytes_u8(&record) != 0;
	q->is_only_here = bytes_left(&record) > 0 && bytes_u8(&record) != 0;
	in->bad |= record.bad || q->stream >= OUTPUT_N_STREAMS ||
		   q->max_len > OUTPUT_PIECE_BYTES;
	return !in->bad;
}

void output_put_answer_head(struct buf *out, const struct output_answer *a)
{
	size_t start = begin_record(out, &a->name);

	buf_u8(out, (uint8_t)a->state);
	buf_u8(out, (uint8_t)(a->is_over_limit | a->lacks_room << 1 |
			      a->is_pinned << 2 | a->is_too_large << 3 |
			      a->pressure << 4 | a->has_read_error << 6 |
			      a->is_location << 7));
	put_text(out, a->node);
	buf_u64(out, a->size);
	buf_u64(out, a->at);
	buf_u32(out, a->len);
	end_record(out, start, a->len);
}

void output_put_answer(struct buf *out, const struct output_answer *a)
{
	output_put_answer_head(out, a);
	buf_put(out, a->bytes, a->len);
}

bool output_get_answer(struct bytes_in *in, struct output_answer *a)
{
	if (bytes_left(in) == 0)
		return false;
	struct bytes_in record = get_record(in, &a->name);
	uint8_t state = bytes_u8(&record);

	a->state = state < OUTPUT_N_STATES ? state : OUTPUT_UNREADABLE;
	uint8_t flags = bytes_u8(&record);

	a->is_over_limit = (flags & 1) != 0;
	a->lacks_room = (flags & 2) != 0;
	a->is_pinned = (flags & 4) != 0;
	a->is_too_large = (flags & 8) != 0;
	a->pressure = flags >> 4 & 3;
	a->has_read_error = (flags & 64) != 0;
	a->is_location = (flags & 128) != 0;
	get_text(&record, a->node);
	a->size = get_position(&record);
	a->at = get_position(&record);
	a->bytes = get_piece(&record, OUTPUT_PIECE_BYTES, &a->len);
	in->bad |= record.bad;
	return !in->bad;
}

/* ---- Reading a stream ---- */

void output_advance(struct output_cursor *c, const struct output_answer *a,
		    struct text *out)
{
	c->state = a->state;
	c->is_at_end = true;
	if (a->state == OUTPUT_NO_KEY || a->state == OUTPUT_NO_ATTEMPT)
		return;
	c->query.name = a->name; /* stay with this attempt */
	if (a->state > OUTPUT_PARTIAL)
		return;
	if (a->at > c->query.at)
		text_printf(out, "%s[ringfs: %" PRIu64 " bytes are missing]\n",
			    c->query.at > 0 ? "\n" : "", a->at - c->query.at);
	c->has_gap |= a->at != c->query.at;
	text_add(out, a->bytes, a->len);
	c->query.at = a->at + a->len;
	c->is_at_end = c->query.at >= a->size;
	if (c->has_gap && a->state != OUTPUT_RUNNING)
		c->state = a->is_over_limit ? OUTPUT_CUT : OUTPUT_PARTIAL;
}
