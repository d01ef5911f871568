/* SPDX-License-Identifier: MIT */
/* Turns the bytes that a worker writes to `take` into an error message. Pure. */
#ifndef FS_KEYS_TAKE_ERROR_H
#define FS_KEYS_TAKE_ERROR_H

#include "ring/ring.h"

/* The last RING_ERROR_MAX bytes that were written. Initialize with {0}. */
struct take_error {
	char bytes[RING_ERROR_MAX];
	size_t len;
};

/* Append n bytes. Control characters become spaces, because an error is one line, and
 * the ring would refuse to give back a key with a NUL in its error. */
void take_error_add(struct take_error *e, const char *bytes, size_t n);

/* Return the message, borrowed from e. It has no surrounding spaces, and does not begin
 * inside a UTF-8 character. */
struct ring_bytes take_error_text(const struct take_error *e);

#endif
