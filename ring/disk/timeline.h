/* SPDX-License-Identifier: MIT */
/* What a server knows to be committed, by terms, and how far the others have
 * had it. Raft assumes that no disk forgets. If one is set back as a whole, it
 * and a voter that was away can commit other entries at the same indexes. Two
 * timelines show such a fork, even after both logs were cut.
 *
 *   terms    u8 number; for each u64 term, first index, last index, sum
 *   timeline  u32 generation, u8 is_forked, TIMELINE_SERVERS times u64 raft id
 *            and u64 index, the terms
 *
 * Pure. */
#ifndef RING_DISK_TIMELINE_H
#define RING_DISK_TIMELINE_H

#include <stdbool.h>
#include <stdint.h>

#include "gossip/base/buf.h"

#define TIMELINE_TERMS	 64 /* the newest ones; an older fork is not noticed */
#define TIMELINE_SERVERS 16

/* The entries from first to last are committed, and have this term. The term
 * may have more, which this server has got in a snapshot. */
struct timeline_term {
	uint64_t term, first, last;
	/* Of the term's first command, or 0 if that is unknown. A voter that
	 * has forgotten its vote can elect a second leader for the same term. */
	uint64_t sum;
};

struct timeline_terms {
	struct timeline_term at[TIMELINE_TERMS]; /* the oldest first */
	unsigned n;
};

/* A server has had the committed entries up to index on its disk. */
struct timeline_server {
	uint64_t server, index;
};

struct timeline {
	uint32_t
		generation; /* of the log; a recovery makes the timeline void */
	bool is_forked;	    /* the cluster has gone on along another one */
	struct timeline_server servers[TIMELINE_SERVERS]; /* zeros: unused */
	struct timeline_terms terms;
};

/* Get the newest term, or zeros. */
struct timeline_term timeline_newest(const struct timeline_terms *h);
/* Record a committed entry, which is behind all that h has. */
void timeline_add(struct timeline_terms *h, uint64_t index, uint64_t term);

/* Is it impossible that a log has both the entries of h and this one? */
bool timeline_excludes(const struct timeline_terms *h, uint64_t index,
		       uint64_t term);
/* Is it impossible that a log has the entries of both? */
bool timeline_is_fork(const struct timeline_terms *a,
		      const struct timeline_terms *b);

void timeline_put_terms(struct buf *out, const struct timeline_terms *h);
void timeline_put(struct buf *out, const struct timeline *h);
/* These two set in->bad if the bytes are no such thing. */
void timeline_get_terms(struct bytes_in *in, struct timeline_terms *out);
void timeline_get(struct bytes_in *in, struct timeline *out);

#endif
