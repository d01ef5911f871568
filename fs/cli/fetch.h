/* SPDX-License-Identifier: MIT */
/* Reading the output of commands, from whichever nodes ran them.
 *
 * Calls block for one round trip, or for up to 10 s if a node hangs. They
 * return 0 or a negative errno from the mount, such as -ENOTCONN. A
 * failed call may be repeated; reopen the descriptor if the daemon has
 * restarted. cursor.state has the result of each fetch. */
#ifndef FS_CLI_FETCH_H
#define FS_CLI_FETCH_H

#include "fs/output/wire.h"

/* One stream of one attempt. */
struct fetch {
	struct output_cursor cursor;
	struct text bytes; /* fetched, but not yet consumed by the caller */
	uint64_t size;	   /* current size of the whole stream in bytes */
	bool lacks_room;   /* the node's disk is too full for output */
	bool is_pinned, is_too_large; /* see fs/output/pins.h */
	enum output_pressure pressure;
	bool has_read_error; /* the node could not read its stored output */
	char node[RING_NAME_MAX + 1];
};

/* Open OUTPUT_CTL in the mount at dir, for the functions below. Returns a
 * descriptor or a negative errno. */
int fetch_open(const char *dir);

/* Prepare to fetch the latest attempt of key, which is a key name rather than
 * an item. queue is NULL at the top level. Both are copied. */
void fetch_init(struct fetch *f, const char *queue, const char *key,
		enum output_stream stream);
void fetch_finish(struct fetch *f);

/* Append the next chunk to each of n fetches, with one request per node. n is
 * at most OUTPUT_QUERIES_MAX. Chunks shrink from 64 to 3 KiB as n grows. A
 * single fetch reads ahead, up to OUTPUT_READ_BYTES. */
int fetch_next(int fd, struct fetch *const *all, size_t n);

/* Ask for the location (fs/output/bulk.h) of the rest of f on its node. Returns
 * false if there is none. *location is valid until the next fetch. */
bool fetch_locate(int fd, const struct fetch *f, struct bytes_in *location);

/* Advance f past n bytes that were read from that location. */
void fetch_skip(struct fetch *f, uint64_t n);

/* Return a sentence that explains why f is incomplete. free() releases it. */
char *fetch_error_message(const struct fetch *f);

#endif
