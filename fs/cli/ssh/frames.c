/* SPDX-License-Identifier: MIT */
#include "fs/cli/ssh/frames.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#define READ_BYTES (64 << 10)

void frames_close(struct frames *w)
{
	if (w->in >= 0)
		close(w->in);
	if (w->out >= 0)
		close(w->out);
	free(w->received.base);
	free(w->unsent.base);
	*w = FRAMES_CLOSED;
}

void frames_put(struct frames *w, enum frame type, const void *bytes, size_t n)
{
	assert(n <= FRAME_BYTES_MAX);
	buf_u8(&w->unsent, (uint8_t)type);
	buf_chunk(&w->unsent, bytes, n);
	buf_u8(&w->unsent, '\n');
}

void frames_put_buf(struct frames *w, enum frame type, struct buf *body)
{
	frames_put(w, type, body->base, body->len);
	free(body->base);
	*body = (struct buf){0};
}

int frames_flush(struct frames *w)
{
	while (w->n_sent < w->unsent.len) {
		ssize_t n = write(w->out, w->unsent.base + w->n_sent,
				  w->unsent.len - w->n_sent);

		if (n < 0 && errno != EINTR)
			return errno == EAGAIN ? 0 : -errno;
		w->n_sent += n > 0 ? (size_t)n : 0;
	}
	w->n_sent = w->unsent.len = 0;
	return 0;
}

int frames_fill(struct frames *w)
{
	struct buf *b = &w->received;

	if (w->n_taken > 0) {
		b->len -= w->n_taken;
		memmove(b->base, b->base + w->n_taken, b->len);
		w->n_taken = 0;
	}
	if (b->len > FRAME_BYTES_MAX + READ_BYTES)
		return -EMSGSIZE;
	if (b->cap - b->len < READ_BYTES)
		buf_grow(b, READ_BYTES);
	ssize_t n = read(w->in, b->base + b->len, READ_BYTES);

	if (n < 0)
		return errno == EINTR ? -EAGAIN : -errno;
	b->len += (size_t)n;
	return n > 0 ? 0 : -EPIPE;
}

bool frames_next(struct frames *w, enum frame *type, struct bytes_in *body)
{
	struct bytes_in in = bytes_in_of(w->received.base, w->received.len);

	bytes_take(&in, w->n_taken);
	*type = (enum frame)bytes_u8(&in);
	*body = bytes_chunk(&in);
	bytes_u8(&in);
	if (in.bad)
		return false;
	w->n_taken = w->received.len - bytes_left(&in);
	return true;
}
