/* SPDX-License-Identifier: MIT */
/* The output of the commands that ran on this node, in one SQLite file. Large
 * results of batches are in plain files next to it (bulk.h).
 *
 * Commits are not fsynced. A power failure loses the latest commits, which
 * readers can detect (wire.h). The file is created on first use, and recreated
 * if it is damaged, because no other state depends on it.
 *
 * Functions that return int give 0 or an error of db_err(). They block.
 * Thread: one at a time, with the same descriptor table. */
#ifndef FS_OUTPUT_STORE_H
#define FS_OUTPUT_STORE_H

#include "fs/output/wire.h"

#define OUTPUT_STORE_FILE "output.db"
#define OUTPUT_BULK_DIR	  "output.d"
#define OUTPUT_LIST_MAX	  1024

struct output_store;

/* Make a store for dir, which is copied, without touching the disk. */
struct output_store *output_store_create(const char *dir, uint64_t limit_bytes);
void output_store_destroy(struct output_store *s);

/* Store appends atomically. To make room, evict the oldest outputs that are not
 * pinned, starting with users who are over their quota, and count them in
 * n_dropped. pinned_bytes is the size of all pinned output (pins.h). -ENOSPC: the
 * remaining disk space is reserved for the ring, so at most the pinned appends
 * were stored. */
int output_store_write(struct output_store *s, struct bytes_in appends,
		       uint64_t pinned_bytes, uint64_t *n_dropped);

struct output_space {
	uint64_t capacity_bytes, free_bytes; /* as in struct pins */
};
struct output_space output_store_space(const struct output_store *s);

/* For each pinned output, add an append record to out, with its sizes but no data. */
int output_store_list_pins(struct output_store *s, struct buf *out);

/* Add an answer to out for each of queries. An output whose OUTPUT_LAST append is
 * not stored is OUTPUT_RUNNING. After an error the answers are
 * OUTPUT_UNREADABLE. */
int output_store_read(struct output_store *s, struct bytes_in queries,
		      struct buf *out);

/* List the ids greater than `after` that have output, in order. Fewer than
 * OUTPUT_LIST_MAX results mean that the list has ended. */
int output_store_list(struct output_store *s, uint64_t after,
		      uint64_t ids[OUTPUT_LIST_MAX], size_t *n);

/* Remove all output of these keys, and give the space back to the disk. */
int output_store_remove(struct output_store *s, const uint64_t *ids, size_t n);

#endif
