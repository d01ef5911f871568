/* SPDX-License-Identifier: MIT */
/* The machine as of one index of the log, in SQLite. It serves as the snapshot,
 * makes a start fast, and is what a new node is sent. An administrator may look
 * into it while no daemon runs, or into a copy of the folder:
 *
 *	sqlite3 -readonly STATE/store/keys.db 'SELECT name FROM keys'
 *
 * Each write is one transaction, so the store is always exactly at one index.
 * Everything is checked when it is read back: the structure by SQLite, each
 * record and state by its own checksum, and the set of records by a sum over
 * all of them.
 *
 * Thread: at the start and at the end the loop's, while nothing else runs; else
 * the store's worker. */
#ifndef RING_DISK_STORE_H
#define RING_DISK_STORE_H

#include <stddef.h>
#include <stdint.h>

#include "gossip/base/buf.h"

/* Offset of the byte in a record that holds the length of its name; the name
 * follows. The store uses it to show administrators the names, and depends on
 * nothing else in a record. */
#define STORE_NAME_AT 77

struct disk;
struct store;

/* A set of changes to write as one transaction. */
struct store_batch {
	struct buf records; /* repeated: u64 life, u32 len, len bytes; len 0
			     * deletes the record, because the life is over */
	size_t n_records;
	struct buf meta;     /* all of the machine's state besides the keys */
	struct buf snapshot; /* from ring/log/: index, term, configuration */
	/* If set, store_write() runs on this worker, and calls disk_yield(). */
	struct disk *background;
};

void store_batch_finish(struct store_batch *b); /* releases the buffers */

/* Open dir/store, or create it. Damage in a large one may show only in store_load().
 * 0; -EUCLEAN: damaged, errmsg names file and place; -ENOSPC, ... */
int store_open(const char *dir, struct store **out, char *errmsg);

/* Return a bit for each file of dir/store that exists. No file disappears by itself
 * except in store_swap() and store_close(). Thread: any. */
unsigned store_files(const char *dir);

/* Remove dir/store, if it is there. */
void store_remove(const char *dir);

/* Move dir/store into a new directory dir/damaged-N, durably. Returns N; 0 if the store
 * is missing or was never written to; or a negative errno. */
int store_set_aside(const char *dir);

/* Load what the last write left. Calls on_key for each record, in order of
 * life, then gives the two metas (free() releases them; their len is 0 if the
 * store is new, or on error). After an error, discard what on_key was given.
 * 0, the first non-zero result of on_key, or -EUCLEAN with errmsg. */
int store_load(struct store *s,
	       int (*on_key)(void *data, const void *record, size_t len),
	       void *data, struct buf *meta, struct buf *snapshot,
	       char *errmsg);

/* Read the whole file again, and check it as a start would. 0, or a negative errno with
 * errmsg. */
int store_check(struct store *s, char *errmsg);

/* Write b as one transaction, durably. 0; -ENOSPC, -EIO, -EAGAIN (another
 * program has the file open): nothing changed, try again; -EUCLEAN: damaged,
 * stop. */
int store_write(struct store *s, const struct store_batch *b);

/* Give the room of removed records back to the disk, as db_shrink(). Thread:
 * worker. */
void store_shrink(struct store *s);

void store_close(struct store *s); /* accepts NULL */

/* Close this thread's descriptors of the store. Call it when the thread has got
 * its own descriptor table. From then on only the worker may use the store. */
void store_leave(const struct store *s);

/* ---- Sending and receiving a store. Thread: the store's worker ---- */

struct store_census {
	uint64_t n, sum; /* of records, and of their checksums */
};

struct store_reader;

/* Begin to read s as it is now; later writes do not affect the reader. 0 or
 * -errno. */
int store_reader_open(struct store *s, struct store_reader **out);

/* Get the two metas, and the census of the store. 0; -ENOENT: the store is new;
 * -ESTALE: as in store_reader_next. */
int store_reader_metas(struct store_reader *r, struct store_batch *out,
		       struct store_census *census);

/* Add the next records, some bytes of them, to out; none at the end.
 * 0; -ESTALE: the store was moved, begin again; -EUCLEAN. */
int store_reader_next(struct store_reader *r, size_t bytes,
		      struct store_batch *out);

/* Release r (accepts NULL). Allowed after the store was closed, too. */
void store_reader_close(struct store_reader *r);

/* Create dir/store.copy, empty, to be filled with store_write. 0 or -errno. */
int store_copy_open(const char *dir, struct store **out);

/* Check that the copy is complete, and flush it. 0; -EBADMSG: it is not what
 * was sent. */
int store_copy_seal(struct store *s, const struct store_census *want);

void store_copy_discard(struct store *s); /* takes s */

/* Put copy in the place of s, permanently: after a crash at any step, one of
 * the two is there, complete. Takes copy. The next store_write() or
 * store_reader_open() opens its file. 0 or -errno. After -ENOSPC, call again
 * with NULL for copy. */
int store_swap(struct store *s, const char *dir, struct store *copy);

#endif
