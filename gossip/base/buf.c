/* SPDX-License-Identifier: MIT */
#include "gossip/base/buf.h"

#include <assert.h>
#include <errno.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "gossip/base/mem.h"

void buf_grow(struct buf *b, size_t n)
{
	while (b->cap - b->len < n)
		b->cap = b->cap ? 2 * b->cap : 256;
	b->base = xrealloc(b->base, b->cap);
}

void buf_chunk(struct buf *b, const void *bytes, size_t n)
{
	assert(n <= UINT32_MAX);
	buf_u32(b, (uint32_t)n);
	buf_put(b, bytes, n);
}

void buf_string(struct buf *b, const char *s)
{
	buf_chunk(b, s, strlen(s));
}

char *buf_string_of(struct bytes_in *in)
{
	struct bytes_in chunk = bytes_chunk(in);
	size_t n = bytes_left(&chunk);
	char *s = xcalloc(1, n + 1);

	bytes_copy(&chunk, s, n);
	return s;
}

int buf_read_file(struct buf *b, int fd)
{
	struct stat st;
	uint8_t piece[16384];
	ssize_t n;

	if (fstat(fd, &st) < 0 || !S_ISREG(st.st_mode))
		return -EINVAL;
	while ((n = pread(fd, piece, sizeof(piece), (off_t)b->len)) > 0)
		buf_put(b, piece, (size_t)n);
	return n < 0 ? -errno : 0;
}
