/* SPDX-License-Identifier: MIT */
/* Reading the output of commands, from whichever nodes ran them.
 *
 * Calls block: for one round trip, or up to 10 s if a node hangs. They return 0
 * or a negative errno of the mount, such as -EINTR or -ENOTCONN; then they may
 * be repeated, with a new descriptor if the daemon is a new one. What became of
 * each output is in its cursor.state. */
#ifndef FS_CLI_FETCH_H
#define FS_CLI_FETCH_H

#include "fs/output/wire.h"

/* One stream of one attempt. */
struct fetch {
	struct output_cursor cursor;
	struct text bytes; /* fetched, and not taken yet */
	uint64_t size;	   /* of the whole stream, so far */
	bool lacks_room;   /* on the disk of that node */
	char node[RING_NAME_MAX + 1];
};

/* Open the file for these calls in the mount at dir. Returns its descriptor or
 * a negative errno. */
int fetch_open(const char *dir);

/* Begin with the latest attempt of key, which is a name and no item. queue is
 * NULL at the top level. Both are copied. */
void fetch_init(struct fetch *f, const char *queue, const char *key,
		enum output_stream stream);
void fetch_finish(struct fetch *f);

/* Add the next piece to the bytes of each of n fetches, up to
 * OUTPUT_QUERIES_MAX, with one request to each node. A piece has 3 to 64 KiB;
 * the fewer fetches, the more. */
int fetch_next(int fd, struct fetch *const *all, size_t n);

/* Say why f is not whole, in a sentence. free() releases it. */
char *fetch_why(const struct fetch *f);

#endif
