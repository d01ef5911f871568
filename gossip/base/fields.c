/* SPDX-License-Identifier: MIT */
#include "gossip/base/fields.h"

#include <assert.h>

#define MORE 0x80U /* the continuation bit of a varint */

static void put_varint(struct buf *b, uint32_t v)
{
	for (; v >= MORE; v >>= 7)
		buf_u8(b, (uint8_t)(v | MORE));
	buf_u8(b, (uint8_t)v);
}

static uint32_t get_varint(struct bytes_in *in)
{
	uint64_t v = 0;
	unsigned byte = MORE;

	for (unsigned shift = 0; shift < 32 && byte >= MORE; shift += 7) {
		byte = bytes_u8(in);
		v |= (uint64_t)(byte & ~MORE) << shift;
	}
	if (byte >= MORE || v > UINT32_MAX)
		in->bad = true;
	return (uint32_t)v;
}

void field_put(struct buf *b, uint32_t tag, const void *bytes, size_t len)
{
	assert(tag != 0 && len <= UINT32_MAX);
	put_varint(b, tag);
	put_varint(b, (uint32_t)len);
	buf_put(b, bytes, len);
}

void field_put_number(struct buf *b, uint32_t tag, uint64_t number)
{
	uint8_t bytes[sizeof(number)] = {0};
	size_t len = 0;

	for (; number != 0; number >>= 8)
		bytes[len++] = (uint8_t)number;
	field_put(b, tag, bytes, len);
}

void field_put_nested(struct buf *b, uint32_t tag, struct buf *inner)
{
	field_put(b, tag, inner->base, inner->len);
	inner->len = 0;
}

bool field_next(struct bytes_in *in, struct field *out)
{
	if (bytes_left(in) == 0)
		return false;
	out->tag = get_varint(in);
	out->value = bytes_part(in, get_varint(in));
	if (out->tag == 0)
		in->bad = true;
	return !in->bad;
}

uint64_t field_number(struct bytes_in *in, struct field f, uint64_t max)
{
	size_t len = bytes_left(&f.value);
	uint64_t number = 0;

	if (len > 0 && len <= sizeof(number))
		number = bytes_uint(&f.value, (unsigned)len);
	if (len <= sizeof(number) && number <= max)
		return number;
	in->bad = true;
	return 0;
}

union word {
	uint8_t u8;
	uint16_t u16;
	uint32_t u32;
	uint64_t u64;
};

/* This runs for each field of each key, so use memcpy() with constant sizes, which
 * compiles to a single load. */
uint64_t field_member_get(struct field_member m, const void *base)
{
	const uint8_t *at = (const uint8_t *)base + m.offset;
	union word w;

	switch (m.size) {
	case sizeof(w.u8):
		return *at;
	case sizeof(w.u16):
		memcpy(&w.u16, at, sizeof(w.u16));
		return w.u16;
	case sizeof(w.u32):
		memcpy(&w.u32, at, sizeof(w.u32));
		return w.u32;
	default:
		assert(m.size == sizeof(w.u64));
		memcpy(&w.u64, at, sizeof(w.u64));
		return w.u64;
	}
}

bool field_member_set(struct field_member m, void *base, uint64_t number)
{
	union word w = {.u64 = number};

	if (m.size < sizeof(w) && number >> (8 * m.size) != 0)
		return false;
	if (m.size == sizeof(w.u8))
		w.u8 = (uint8_t)number;
	else if (m.size == sizeof(w.u16))
		w.u16 = (uint16_t)number;
	else if (m.size == sizeof(w.u32))
		w.u32 = (uint32_t)number;
	memcpy((char *)base + m.offset, &w, m.size);
	return true;
}
