/* SPDX-License-Identifier: MIT */
/* Tag-length-value fields, with which later releases can extend a binary format.
 *
 *   field   tag varint, not 0 | len varint | len bytes
 *   varint  7 bits in each byte, the lowest first; the top bit says that
 *           another byte follows (LEB128). At most 32 bits
 *   number  the bytes of a field: little-endian, at most 8, without the zeros
 *           at the high end
 *
 * A sequence of fields either ends a message, or is enclosed in a length-prefixed
 * chunk. Never reuse a tag for another meaning. Each format decides whether its readers
 * skip or reject unknown tags. No I/O. */
#ifndef GOSSIP_BASE_FIELDS_H
#define GOSSIP_BASE_FIELDS_H

#include "gossip/base/buf.h"

struct field {
	uint32_t tag;
	struct bytes_in value; /* borrowed from the input */
};

void field_put(struct buf *b, uint32_t tag, const void *bytes, size_t len);
void field_put_number(struct buf *b, uint32_t tag, uint64_t number);
/* Append a field with the bytes of inner, and empty inner for its next use. */
void field_put_nested(struct buf *b, uint32_t tag, struct buf *inner);

/* Read the next field. Returns false at the end of the input, or if the field is
 * malformed. The latter also sets in->bad. */
bool field_next(struct bytes_in *in, struct field *out);
/* Decode the number in f, which was read from `in`. A value greater than max
 * sets in->bad. */
uint64_t field_number(struct bytes_in *in, struct field f, uint64_t max);

/* An unsigned, enum or bool member of a struct, for formats that are described
 * by a table. */
struct field_member {
	size_t offset, size;
};
#define FIELD_MEMBER(type, member)                                             \
	{                                                                      \
		offsetof(type, member), sizeof(((type *)NULL)->member)         \
	}

uint64_t field_member_get(struct field_member m, const void *base);
/* Store number in the member m of the struct at base. Returns false if it does not fit. */
bool field_member_set(struct field_member m, void *base, uint64_t number);

#endif
