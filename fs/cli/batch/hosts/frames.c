/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/hosts/frames.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <unistd.h>

#include "gossip/base/util.h"

#define HEAD_BYTES 5
#define READ_BYTES (64 << 10)
/* The default limit on an unprivileged user's pipe size. */
#define WIDE_BYTES (1 << 20)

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

uint8_t *frames_reserve(struct frames *w, size_t n)
{
	assert(n <= FRAME_BYTES_MAX);
	buf_grow(&w->unsent, HEAD_BYTES + n + 1);
	return w->unsent.base + w->unsent.len + HEAD_BYTES;
}

void frames_commit(struct frames *w, enum frame type, size_t n)
{
	buf_u8(&w->unsent, (uint8_t)type);
	buf_u32(&w->unsent, (uint32_t)n);
	w->unsent.len += n;
	buf_u8(&w->unsent, '\n');
}

int frames_write(struct frames *w, enum frame type, uint8_t first,
		 const void *bytes, size_t n)
{
	uint8_t head[HEAD_BYTES + 1], newline = '\n';
	struct bytes_out out = bytes_out_of(head, sizeof(head));
	const struct iovec parts[] = {
		{head, sizeof(head)}, {(void *)bytes, n}, {&newline, 1}};

	assert(n < FRAME_BYTES_MAX && w->unsent.len == 0);
	bytes_put_u8(&out, (uint8_t)type);
	bytes_put_u32(&out, (uint32_t)n + 1);
	bytes_put_u8(&out, first);
	ssize_t n_sent = writev(w->out, parts, 3);

	if (n_sent == (ssize_t)(sizeof(head) + n + 1))
		return 0;
	/* After a short or failed write, let frames_flush() send the rest. */
	for (size_t i = 0; i < 3; i++)
		buf_put(&w->unsent, parts[i].iov_base, parts[i].iov_len);
	w->n_sent = n_sent > 0 ? (size_t)n_sent : 0;
	return frames_flush(w);
}

void frames_try_send(int fd, enum frame type, struct bytes_in body)
{
	struct frames one = FRAMES_CLOSED;

	frames_put(&one, type, body.at, bytes_left(&body));
	if (fd >= 0)
		(void)send(fd, one.unsent.base, one.unsent.len, MSG_DONTWAIT);
	frames_close(&one);
}

void frames_forward(struct frames *from, struct frames *to)
{
	size_t at = from->n_taken;
	struct bytes_in body;
	enum frame type;

	while (frames_next(from, &type, &body))
		continue;
	size_t n = from->n_taken - at;

	if (n == from->received.len && to->unsent.len == 0) {
		struct buf empty = to->unsent;

		to->unsent = from->received;
		from->received = empty;
		from->n_taken = 0;
	} else if (n > 0) {
		buf_put(&to->unsent, from->received.base + at, n);
	}
}

void frames_enlarge_buffer(int fd)
{
	const int size = WIDE_BYTES;

	if (fcntl(fd, F_SETPIPE_SZ, size) < 0)
		setsockopt(fd, SOL_SOCKET, SO_SNDBUF, &size, sizeof(size));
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

/* Return how many bytes to read next. Stop at the end of a long frame, so that
 * no bytes of the next frame have to be moved to the front of the buffer. */
static size_t bytes_to_read(const struct buf *received)
{
	struct bytes_in in = bytes_in_of(received->base, received->len);

	bytes_u8(&in);
	uint64_t size = HEAD_BYTES + (uint64_t)bytes_u32(&in) + 1;

	if (in.bad || size < READ_BYTES || size <= received->len)
		return READ_BYTES;
	return least(size - received->len, WIDE_BYTES);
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
	size_t room = bytes_to_read(b);

	if (b->cap - b->len < room)
		buf_grow(b, room);
	ssize_t n = read(w->in, b->base + b->len, room);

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
