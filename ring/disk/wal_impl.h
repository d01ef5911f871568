/* SPDX-License-Identifier: MIT */
/* What the files of the log share: the structs of the format, and a few system
 * calls.
 *
 * wal.c appends, wal_read.c creates a log or reads one back,
 * wal_format.c encodes and decodes, wal_file.c makes the system calls,
 * wal_salvage.c rewrites a damaged log. Private to these files. */
#ifndef RING_DISK_WAL_IMPL_H
#define RING_DISK_WAL_IMPL_H

#include <pthread.h>
#include <stdatomic.h>

#include "gossip/base/buf.h"
#include "ring/disk/wal.h"
#include "ring/disk/witness.h"

#define WAL_BLOCK     4096 /* header size; segments are a multiple of it */
#define WAL_ALIGN     64   /* batches begin at multiples of this */
#define WAL_BATCH     32   /* bytes of a batch's header */
#define WAL_CLOSE     64   /* room in each segment for the closing batch */
#define WAL_BATCH_MAX (1u << 30)
#define WAL_NAME_SIZE 32

/* ---- wal_format.c ---- */

struct wal_head {
	struct gossip_id cluster, node;
	uint64_t server; /* raft id */
	uint64_t number; /* of the segment */
	uint64_t bytes;	 /* of the segment */
	uint64_t first;	 /* lowest index that may appear in this segment */
	uint64_t last;	 /* last index when the segment was begun; term and vote
			  * are of that time, too */
	uint64_t term, vote;
	uint64_t seq; /* of the first batch here */
	uint32_t generation;
	bool restart; /* the entries in earlier segments no longer count */
};
void wal_head_encode(const struct wal_head *h, struct buf *out);
/* 0; -EUCLEAN; -EPROTONOSUPPORT: written by another version of the format. */
int wal_head_decode(struct wal_head *h, const uint8_t block[WAL_BLOCK]);

enum wal_record {
	WAL_ENTRY = 1,
	WAL_VOTE,
	WAL_CLOSED,
	WAL_GENERATION
};

struct wal_batch {
	uint64_t seq;
	uint32_t length; /* of header, records and trailer */
	uint32_t count;	 /* of records */
	uint32_t lag;	 /* how many batches before it were not flushed */
};
void wal_batch_begin(struct buf *out);
void wal_put_entry(struct buf *out, const struct wal_entry *e);
void wal_put_vote(struct buf *out, uint64_t term, uint64_t vote);
void wal_put_closed(struct buf *out, uint64_t next);
void wal_put_generation(struct buf *out, uint32_t generation);
/* Complete a batch that was begun with wal_batch_begin, and set b->length. */
void wal_batch_end(struct buf *out, struct wal_batch *b, uint64_t server);
size_t wal_entry_bytes(const struct wal_entry *e);
size_t wal_batch_bytes(size_t records); /* on disk, aligned */

/* What is found at an offset of a segment. */
enum wal_look {
	WAL_LOOK_BATCH,	    /* a sound batch, in *b */
	WAL_LOOK_END,	    /* nothing but zeros from here on */
	WAL_LOOK_UNWRITTEN, /* a batch that was written only in part */
	WAL_LOOK_DAMAGED,   /* anything else */
};
enum wal_look wal_look_at(const uint8_t *segment, size_t bytes, size_t offset,
			  struct wal_batch *b);
/* Find the first sound batch behind *offset, and move *offset there. */
bool wal_find_batch(const uint8_t *segment, size_t bytes, size_t *offset,
		    struct wal_batch *b);
/* Change the one byte that makes a segment's header, or the batch at offset, match
 * its checksum. Returns that byte; NULL if there is none, or the batch is too long. */
uint8_t *wal_correct_head(uint8_t block[WAL_BLOCK]);
uint8_t *wal_correct_batch(uint8_t *segment, size_t bytes, size_t offset);
/* Does any batch header from offset on prove that batch seq had been
 * flushed? */
bool wal_was_flushed(const uint8_t *segment, size_t bytes, size_t offset,
		     uint64_t seq);
/* Get the records of a sound batch; they are decoded in place. */
struct bytes_in wal_records(uint8_t *segment, size_t offset,
			    const struct wal_batch *b, uint64_t server);
bool wal_is_zero(const uint8_t *at, size_t n);

/* ---- wal_file.c: each function does all its work, or fails ---- */

int wal_file_error(void); /* -errno, with -ENOSPC for an exceeded quota */
void wal_file_name(char name[WAL_NAME_SIZE], uint64_t number);
int wal_file_read(int fd, void *bytes, size_t n, size_t offset);
int wal_file_write(int fd, const void *bytes, size_t n, size_t offset);
int wal_file_zero(int fd, size_t n, size_t offset);
int wal_file_flush(int fd);
int wal_file_flush_dir(int dirfd);
/* Create the file name in dirfd anew, filled with zeros and flushed. After an
 * error there is no such file. */
int wal_file_make(int dirfd, const char *name, size_t bytes, int *fd);

/* ---- The log ---- */

struct wal_segment {
	uint64_t number;
	size_t bytes;
	uint64_t lowest, highest; /* index; UINT64_MAX and 0 if none */
};

struct wal {
	int dirfd;
	struct gossip_id cluster, node;
	uint64_t server;
	size_t segment_bytes;

	/* Used by the log's worker only. */
	bool failed; /* it is unknown what is on disk: refuse everything */
	int fd;
	struct wal_segment now; /* the current one */
	size_t offset;		/* of the next batch */
	uint64_t seq;		/* of the next batch */
	uint64_t flushed;	/* the last seq that is on disk */
	uint64_t last;		/* the last index */
	uint64_t term, vote;
	uint32_t generation;
	struct buf batch;     /* the one being written */
	struct buf unflushed; /* a copy of the batches behind `flushed` */
	bool must_rewrite;    /* their flush has found the disk full */
	struct wal_segment
		next; /* begun, but not entered; or its number is 0 */
	int next_fd;
	bool next_restarts;  /* its header begins the log anew */
	bool is_closed;	     /* the closing batch of `now` is written */
	bool may_have_blank; /* a failed step 3 may have left a next segment */
	struct witness witness;

	/* Used by both workers. The lock is held while files are made or
	 * removed. An append takes it only to begin a segment; then it has to
	 * wait anyway if the spare is just being made. */
	pthread_mutex_t lock;
	struct wal_segment *old; /* n_old, the oldest first */
	size_t n_old;
	bool restarting;	   /* the next segment begins the log anew */
	int spare_fd;		   /* or -1 */
	atomic_size_t spare_bytes; /* 0: there is none */

	_Atomic uint64_t bytes; /* of all files */
	atomic_size_t left;	/* room for appends in now: see wal_moved() */
};

struct wal_correction {
	uint64_t segment; /* its number; 0: none was made */
	size_t offset;
	uint8_t byte;
};

struct wal_opening {
	struct wal *w;
	const struct wal_config *config;
	char path[200]; /* the folder's, for messages; may be truncated */
	char *errmsg;
	struct wal_found *found;
	size_t cap; /* of found->entry */
	uint64_t *number;
	size_t n;	 /* segments */
	size_t at;	 /* index of the one being read */
	bool first_seen; /* found->first is known */
	bool is_check;	 /* nothing may be written */

	struct wal_correction *correction; /* only for wal_correct() */

	/* Only for wal_salvage(), which reads past damage. */
	const struct wal_cover *cover;
	bool has_skipped;
	bool is_last_unknown; /* no entry was read since the damage */
	bool is_vote_unknown; /* nor a header, with term, vote and generation */
};

/* wal_salvage.c: replace the log by the entries in o->found. */
int wal_rewrite(const struct wal_opening *o);
/* wal_salvage.c: write the corrected byte, durably. */
int wal_write_correction(int dirfd, const struct wal_correction *c);

/* wal.c: the offset or the segment has changed. */
void wal_moved(struct wal *w);

/* wal.c: begin segment s in the file called name, which is all zeros. */
int wal_begin_segment(struct wal *w, int fd, const char *name,
		      const struct wal_segment *s, uint64_t seq);

#endif
