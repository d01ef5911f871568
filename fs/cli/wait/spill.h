/* SPDX-License-Identifier: MIT */
/* An append-only buffer. The latest MiB is in memory, and the rest is in an
 * unnamed file in $TMPDIR. An I/O error on the file exits with status 71. */
#ifndef FS_CLI_WAIT_SPILL_H
#define FS_CLI_WAIT_SPILL_H

#include <stdbool.h>
#include <stdint.h>

#include "gossip/base/text.h"

#define SPILL_ATTACHED_MAX 16
/* Free space to leave on a disk that a node may use. */
#define SPILL_SPARE_BYTES (256 << 20)

struct spill {
	const char *verb;   /* for the message */
	int fd;		    /* -1: there is no file yet */
	uint64_t n_written; /* bytes in the file */
	struct text tail;   /* the rest, in memory */
	/* The size limit of tail, normally and when the file cannot be created
	 * or written. The caller may raise both. */
	size_t tail_bytes, fallback_bytes;
	/* Ranges that are holes in the file, and are read from other files. */
	struct spill_attached {
		int fd;
		uint64_t at, len, offset; /* offset: of `at`, in fd */
	} attached[SPILL_ATTACHED_MAX];
	size_t n_attached;
};

void spill_init(struct spill *s, const char *verb);
void spill_finish(struct spill *s);

static inline uint64_t spill_size(const struct spill *s)
{
	return s->n_written + s->tail.len;
}

/* Append n bytes. Returns their position. */
uint64_t spill_add(struct spill *s, const void *bytes, size_t n);

/* Append n bytes of a file that never changes, without copying them. Takes fd.
 * An open file keeps its space even if it is removed, so this returns false if
 * that disk is nearly full, or if too many files are attached. */
bool spill_attach(struct spill *s, int fd, uint64_t offset, uint64_t n);

/* Copy the n bytes at position at to out. */
void spill_read(const struct spill *s, uint64_t at, void *out, size_t n);

/* Give the disk space of n bytes back, which will not be read again. */
void spill_discard(struct spill *s, uint64_t at, uint64_t n);

/* Return the free space in $TMPDIR, or UINT64_MAX if that is unknown. */
uint64_t spill_free_bytes(void);

#endif
