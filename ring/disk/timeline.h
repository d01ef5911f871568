/* SPDX-License-Identifier: MIT */
/* A timeline lists the committed index ranges by term, and how far other
 * servers have stored them. Raft assumes that disks never lose data. If a
 * server's disk is rolled back, that server and a lagging voter can commit
 * different entries at the same indexes. Comparing timelines reveals such a
 * fork, even after both logs were compacted.
 *
 *   terms    u8 number; for each u64 term, first index, last index, sum
 *   timeline  u32 generation, u8 is_forked, TIMELINE_SERVERS times u64 raft id
 *            and u64 index, the terms
 *
 * No I/O. */
#ifndef RING_DISK_TIMELINE_H
#define RING_DISK_TIMELINE_H

#include <stdint.h>

#include "gossip/base/buf.h"

/* Only this many of the newest terms are kept, so an older fork is not detected. */
#define TIMELINE_TERMS	 64
#define TIMELINE_SERVERS 16

/* The log entries with indexes first to last are committed, and have this term. The
 * term may have more entries, which this server received only as part of a snapshot. */
struct timeline_term {
	uint64_t term, first, last;
	/* Checksum of the term's first command, or 0 if unknown. The term
	 * number is not enough: a voter whose disk was rolled back can vote
	 * twice, and so elect a second leader for the same term. */
	uint64_t sum;
};

struct timeline_terms {
	struct timeline_term at[TIMELINE_TERMS]; /* the oldest first */
	unsigned n;
};

/* Records that the server with this Raft id has stored the committed entries up to
 * index. */
struct timeline_server {
	uint64_t server, index;
};

struct timeline {
	/* The generation of the log. recover-quorum starts a new generation, which
	 * invalidates the timeline. */
	uint32_t generation;
	bool is_forked; /* the cluster has followed a different timeline */
	/* Unused elements are zero. */
	struct timeline_server servers[TIMELINE_SERVERS];
	struct timeline_terms terms;
};

/* Return the newest term in h, or a zeroed struct if h is empty. */
struct timeline_term timeline_newest(const struct timeline_terms *h);
/* Record a committed entry, which must come after all entries in h. */
void timeline_add(struct timeline_terms *h, uint64_t index, uint64_t term);

/* Return whether an entry with this index and term cannot be in the same log as the
 * entries in h. */
bool timeline_excludes(const struct timeline_terms *h, uint64_t index,
		       uint64_t term);
/* Return whether a and b conflict, so that no log can contain both. */
bool timeline_is_fork(const struct timeline_terms *a,
		      const struct timeline_terms *b);

void timeline_put_terms(struct buf *out, const struct timeline_terms *h);
void timeline_put(struct buf *out, const struct timeline *h);
/* These two set in->bad if the input is malformed. */
void timeline_get_terms(struct bytes_in *in, struct timeline_terms *out);
void timeline_get(struct bytes_in *in, struct timeline *out);

#endif
