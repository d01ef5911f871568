/* SPDX-License-Identifier: MIT */
/* The event loop's side of the store (store.h), which works in a thread of
 * libuv. Appends wait in memory, and many share one commit. A read sees all
 * appends that were accepted before it. The output of keys that the ring has
 * forgotten is removed in the background. The spool also drives pins.h.
 *
 * Thread: the loop. */
#ifndef FS_OUTPUT_SPOOL_H
#define FS_OUTPUT_SPOOL_H

#include "fs/output/wire.h"

struct output_spool;
struct uv_loop_s;

/* Make a spool for the store in dir, which is copied. Touches no disk. */
struct output_spool *output_spool_create(struct uv_loop_s *loop,
					 const char *dir, uint64_t limit_bytes);

/* Complete all accepted work, and free s. cb runs once, later, unless the disk
 * hangs. */
void output_spool_close(struct output_spool *s, void (*cb)(void *data),
			void *data);

uint64_t output_spool_limit(const struct output_spool *s);

/* Check whether a, whose key exists, can be accepted now. 0, or an error of
 * OUTPUT_STORE. */
int output_spool_admit(struct output_spool *s, const struct ring *ring,
		       const struct output_append *a);
/* Accept an append that was admitted. */
void output_spool_append(struct output_spool *s, const struct ring *ring,
			 struct output_append a);

/* Answer OUTPUT_MAY_START for a queue. */
int output_spool_may_start(struct output_spool *s, const struct ring *ring,
			   uint32_t queue);

/* Owned by the caller, which must not move or access it until done() is called. */
struct output_read {
	struct buf queries;
	struct buf answers; /* result: one for each query is added */
	void (*done)(struct output_read *r);
	struct output_read *next; /* private */
};
void output_spool_read(struct output_spool *s, const struct ring *ring,
		       struct output_read *r);

/* Schedule a sweep, because the ring has removed a key. */
void output_spool_on_removed(struct output_spool *s);

/* Start any commit, read or sweep that is due. Call this in each loop iteration.
 * Returns the deadline for the next call. */
uint64_t output_spool_run(struct output_spool *s, const struct ring *ring,
			  uint64_t now_ms);

#endif
