/* SPDX-License-Identifier: MIT */
/* This node's record of how recent keys have ended. Ends wait in memory, and a thread of
 * libuv appends them to the files and searches those. A lookup sees every end that the
 * ring had reported when it began, or else a gap. Thread: the loop. */
#ifndef FS_ENDED_ENDED_H
#define FS_ENDED_ENDED_H

#include "fs/ended/wire.h"

struct ended;
struct ended_lookup;
struct uv_loop_s;

/* Find where the record in the state directory dir stops. This blocks. */
struct ended *ended_open(struct uv_loop_s *loop, const char *dir);
/* Write what is left, and stop all lookups. cb runs once, unless the disk hangs. */
void ended_close(struct ended *e, void (*cb)(void *data), void *data);
/* e is NULL or closed, and has no lookups. */
void ended_destroy(struct ended *e);

/* Return the value for ring_config.ends. */
struct ring_end_listener ended_listener(struct ended *e);
/* Call this after the ring was opened, and when its status has changed. */
void ended_on_status(struct ended *e, const struct ring *ring);

/* Start the work that is due. Call this in each loop iteration. Returns the deadline for
 * the next call. */
uint64_t ended_run(struct ended *e, uint64_t now_ms);

/* Begin to answer a request of wire.h, which is copied. Returns NULL if it is malformed.
 * Otherwise on_page is called once, later, unless the lookup is cancelled. It borrows the
 * page, and the lookup is then gone. */
struct ended_lookup *
ended_lookup_begin(struct ended *e, const struct buf *request,
		   void (*on_page)(void *data, struct bytes_in page),
		   void *data);
void ended_lookup_cancel(struct ended_lookup *l); /* accepts NULL */

#endif
