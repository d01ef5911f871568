/* SPDX-License-Identifier: MIT */
/* An append-only buffer. The latest MiB is in memory, and the rest is in an
 * unnamed file in $TMPDIR. An I/O error on the file exits with status 71. */
#ifndef FS_CLI_WAIT_SPILL_H
#define FS_CLI_WAIT_SPILL_H

#include <stdint.h>

#include "gossip/base/text.h"

#define SPILL_ATTACHED_MAX 16
/* Keep this much space free, because a node's state may be on the same disk. */
#define SPILL_SPARE_BYTES (256 << 20)

struct spill {
	const char *verb;   /* the subcommand, for error messages */
	int fd;		    /* -1: there is no file yet */
	uint64_t n_written; /* bytes in the file */
	struct text tail;   /* the bytes after those in the file */
	/* tail is written to the file when it reaches tail_bytes. If that fails, it may
	 * grow to fallback_bytes instead. The caller may raise both limits. */
	size_t tail_bytes, fallback_bytes;
	/* Ranges added by spill_attach(). Each is a hole in the spill file, and its
	 * bytes are read from another file. */
	struct spill_attached {
		int fd;
		/* The len bytes at position `at` of the buffer start at offset in fd. */
		uint64_t at, len, offset;
	} attached[SPILL_ATTACHED_MAX];
	size_t n_attached;
};

/* Set a message to print after an I/O error of any spill. text is copied. */
void spill_set_advice(const char *text);

void spill_init(struct spill *s, const char *verb);
void spill_finish(struct spill *s);

static inline uint64_t spill_size(const struct spill *s)
{
	return s->n_written + s->tail.len;
}

/* Append n bytes. Returns their position. */
uint64_t spill_add(struct spill *s, const void *bytes, size_t n);

/* Append n bytes of a file that never changes, without copying them. Takes ownership
 * of fd. An open file keeps its space even if it is removed, so this returns false
 * if that disk is nearly full, or if too many files are attached. */
bool spill_attach(struct spill *s, int fd, uint64_t offset, uint64_t n);

/* Copy the n bytes at position at to out. */
void spill_read(const struct spill *s, uint64_t at, void *out, size_t n);

/* Free the disk space of the n bytes at position at. They must not be read again. */
void spill_discard(struct spill *s, uint64_t at, uint64_t n);

/* Return the free space in $TMPDIR, or UINT64_MAX if that is unknown. */
uint64_t spill_free_bytes(void);

#endif
