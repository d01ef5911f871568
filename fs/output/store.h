/* SPDX-License-Identifier: MIT */
/* The output of the commands that ran on this node, in one SQLite file.
 *
 * A commit is not flushed. After a loss of power the file lacks its last
 * commits, and readers see that (wire.h). The file is made with the first
 * output, and made anew if it is damaged: nothing depends on it.
 *
 * Functions that return int give 0 or an error of db_err(). They block.
 * Thread: one at a time, with the same descriptor table. */
#ifndef FS_OUTPUT_STORE_H
#define FS_OUTPUT_STORE_H

#include "fs/output/wire.h"

#define OUTPUT_STORE_FILE "output.db"
#define OUTPUT_LIST_MAX	  1024

struct output_store;

/* Make a store for dir, which is copied, without touching the disk. */
struct output_store *output_store_create(const char *dir, uint64_t limit_bytes);
void output_store_destroy(struct output_store *s);

/* Store appends, all or none. Room is made by dropping the outputs that were
 * written longest ago, first of a payer who has more than his share; n_dropped
 * is raised for each. -ENOSPC: the rest of the disk is left to the ring. */
int output_store_write(struct output_store *s, struct bytes_in appends,
		       uint64_t *n_dropped);

/* Add an answer to out for each of queries. An output without an end is
 * OUTPUT_RUNNING; after an error the answers are OUTPUT_UNREADABLE. */
int output_store_read(struct output_store *s, struct bytes_in queries,
		      struct buf *out);

/* List the ids above after that have output, in order. Fewer than
 * OUTPUT_LIST_MAX: there are no more. */
int output_store_list(struct output_store *s, uint64_t after,
		      uint64_t ids[OUTPUT_LIST_MAX], size_t *n);

/* Remove all output of these keys, and give the space back to the disk. */
int output_store_remove(struct output_store *s, const uint64_t *ids, size_t n);

#endif
