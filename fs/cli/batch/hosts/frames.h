/* SPDX-License-Identifier: MIT */
/* Frames on a pair of pipes:  type u8 | length u32 | bytes | newline
 *
 * The newline is for commands like srun, which pass on only whole lines. The
 * descriptors may be blocking or non-blocking. Functions that return int return
 * 0 or a negative errno. */
#ifndef FS_CLI_BATCH_HOSTS_FRAMES_H
#define FS_CLI_BATCH_HOSTS_FRAMES_H

#include "fs/cli/batch/hosts/message.h"

#define FRAME_BYTES_MAX (32 << 20)

struct frames {
	int in, out; /* -1: closed */
	struct buf received, unsent;
	size_t n_taken, n_sent; /* bytes consumed from each buffer */
};

#define FRAMES_CLOSED ((struct frames){.in = -1, .out = -1})

/* Close the descriptors, and release the buffers. */
void frames_close(struct frames *w);

/* Queue a frame. */
void frames_put(struct frames *w, enum frame type, const void *bytes, size_t n);
/* Like frames_put(), with the bytes of body, which is released. */
void frames_put_buf(struct frames *w, enum frame type, struct buf *body);

/* Queue a frame without copying: frames_reserve() returns space for a body of
 * up to n bytes, and frames_commit() queues the n bytes that were written
 * there. */
uint8_t *frames_reserve(struct frames *w, size_t n);
void frames_commit(struct frames *w, enum frame type, size_t n);

/* Write a frame whose body is the byte `first` followed by n bytes, without
 * copying them. w->out must be a blocking descriptor, and nothing may be
 * queued. */
int frames_write(struct frames *w, enum frame type, uint8_t first,
		 const void *bytes, size_t n);

/* Send a short frame on the socket fd without blocking. The frame is dropped if
 * the socket is full or fd is -1. */
void frames_try_send(int fd, enum frame type, struct bytes_in body);

/* Take all complete frames that `from` has received, and queue them in `to`. */
void frames_forward(struct frames *from, struct frames *to);

/* Enlarge the kernel's buffer for fd, a pipe or socket that carries results. */
void frames_enlarge_buffer(int fd);

/* Write as many queued bytes as w->out accepts. */
int frames_flush(struct frames *w);

/* Call read(2) once. Returns -EPIPE at end of file, -EAGAIN if there is no
 * data, and -EMSGSIZE if the current frame is too long. */
int frames_fill(struct frames *w);

/* Take the next frame, if it is complete. body is valid until frames_fill(). */
bool frames_next(struct frames *w, enum frame *type, struct bytes_in *body);

#endif
