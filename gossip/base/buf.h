/* SPDX-License-Identifier: MIT */
/* A growing byte buffer whose writes cannot fail: running out of memory ends
 * the program. Integers are little-endian, as in bytes.h, which reads them. */
#ifndef GOSSIP_BASE_BUF_H
#define GOSSIP_BASE_BUF_H

#include <endian.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "gossip/base/bytes.h"

struct buf {
	uint8_t *base; /* free() releases it */
	size_t len, cap;
};

void buf_grow(struct buf *b, size_t n); /* make room for n more bytes */

/* These are inline, because each change of a key writes some fifty integers. */
static inline void buf_put(struct buf *b, const void *bytes, size_t n)
{
	if (n == 0)
		return;
	if (b->cap - b->len < n)
		buf_grow(b, n);
	memcpy(b->base + b->len, bytes, n);
	b->len += n;
}

static inline void buf_u8(struct buf *b, uint8_t v)
{
	buf_put(b, &v, sizeof(v));
}

static inline void buf_u16(struct buf *b, uint16_t v)
{
	v = htole16(v);
	buf_put(b, &v, sizeof(v));
}

static inline void buf_u32(struct buf *b, uint32_t v)
{
	v = htole32(v);
	buf_put(b, &v, sizeof(v));
}

static inline void buf_u64(struct buf *b, uint64_t v)
{
	v = htole64(v);
	buf_put(b, &v, sizeof(v));
}

/* Add a chunk: its length in 4 bytes, and n bytes. bytes_chunk() reads it. A
 * string is a chunk without the NUL; buf_string_of() returns a copy, which the
 * caller frees. */
void buf_chunk(struct buf *b, const void *bytes, size_t n);
void buf_string(struct buf *b, const char *s);
char *buf_string_of(struct bytes_in *in);

/* Read the regular file fd from its start into b, which is empty. Its offset, which
 * other processes may share, stays as it is. 0 or a negative errno. */
int buf_read_file(struct buf *b, int fd);

#endif
