/* SPDX-License-Identifier: MIT */
/* An append-only buffer. The latest MiB is in memory, and the rest is in an
 * unnamed file in $TMPDIR. An I/O error on the file exits with status 71. */
#ifndef FS_CLI_WAIT_SPOOL_H
#define FS_CLI_WAIT_SPOOL_H

#include <stdint.h>

#include "gossip/base/text.h"

struct spool {
	const char *verb;   /* for the message */
	int fd;		    /* -1: there is no file yet */
	uint64_t n_written; /* bytes in the file */
	struct text tail;   /* the rest, in memory */
	/* The size limit of tail, normally and when the file cannot be created
	 * or written. The caller may raise both. */
	size_t tail_bytes, fallback_bytes;
};

void spool_init(struct spool *s, const char *verb);
void spool_finish(struct spool *s);

static inline uint64_t spool_size(const struct spool *s)
{
	return s->n_written + s->tail.len;
}

/* Append n bytes. Returns their position. */
uint64_t spool_add(struct spool *s, const void *bytes, size_t n);

/* Copy the n bytes at position at to out. */
void spool_read(const struct spool *s, uint64_t at, void *out, size_t n);

/* Give the disk space of n bytes back, which will not be read again. */
void spool_discard(const struct spool *s, uint64_t at, uint64_t n);

/* Return the free space in $TMPDIR, or UINT64_MAX if that is unknown. */
uint64_t spool_free_bytes(void);

#endif
