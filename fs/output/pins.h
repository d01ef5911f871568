/* SPDX-License-Identifier: MIT */
/* Backpressure for batches. The output of a batch's command is *pinned* until
 * `map` has received it: the store neither evicts nor truncates it. This core
 * counts the pinned bytes, and decides who must wait for space.
 *
 * A queue's *budget* is the store's capacity, less what other queues have
 * pinned. For a user with a quota, it is at most what is left of that. The rules are:
 *
 * 1. At half of the budget, no new command starts.
 * 2. At three quarters, running commands wait for results to be received. The
 *    rest stays free for other queues, in case this batch was abandoned.
 * 3. Only finished results can be received, so running commands must not fill
 *    the budget together. The one with the largest output may use all of it,
 *    and the others share one half.
 * 4. If that command is out of space, and none is freed for PINS_PATIENCE_MS,
 *    its output can never fit. The rest of the stream is dropped.
 *
 * No I/O. Thread: any one. */
#ifndef FS_OUTPUT_PINS_H
#define FS_OUTPUT_PINS_H

#include "fs/output/wire.h"

#define PINS_PATIENCE_MS 10000

/* Start from {0}, and set the public members. */
struct pins {
	uint64_t limit_bytes; /* --output-mib */
	/* What the store could hold if it evicted everything else, and the free
	 * space on its disk. spool.c keeps both up to date. */
	uint64_t capacity_bytes, free_bytes;
	void (*on_release)(void *data, struct output_name name);
	void *data;
	uint64_t n_bytes; /* pinned; read only */

	/* Private to pins.c. */
	struct pin *by_id;
	struct pin_queue *queues;
	uint64_t released_ms;
};

/* Free all memory, without calling on_release. */
void pins_finish(struct pins *all);

size_t pins_count(const struct pins *all);
bool pins_has(const struct pins *all, struct output_name name);

/* Return whether a, an append for a key in queue, can be accepted now. */
bool pins_admit(struct pins *all, uint32_t queue, const struct output_append *a,
		uint64_t now_ms);

/* Count an admitted append, and set its flags for the store. Under rule 4, this
 * also removes its bytes. */
void pins_add(struct pins *all, uint32_t queue, struct output_append *a);

/* Count an output that an earlier daemon pinned. a has its total sizes. */
void pins_restore(struct pins *all, uint32_t queue,
		  const struct output_append *a);

/* Release the pin of that attempt, if it has one. */
void pins_release(struct pins *all, struct output_name name, uint64_t now_ms);

enum pin_state {
	PIN_RUNNING,
	PIN_ENDED,
	PIN_OBSOLETE, /* no `map` will ask for this output */
};

/* Update each pin with what the ring knows about its attempt. */
void pins_review(struct pins *all,
		 enum pin_state (*state_of)(const void *data,
					    struct output_name name),
		 const void *data, uint64_t now_ms);

/* Return whether the disk is too full for any batch to start commands. */
bool pins_is_disk_low(const struct pins *all);

/* Return whether rule 1 applies to queue. */
bool pins_is_paused(const struct pins *all, uint32_t queue);

/* Return whether unread results of other queues reduce the budget of queue. */
bool pins_is_crowded(const struct pins *all, uint32_t queue);

/* Return whether the last append for this key had to wait. */
bool pins_is_blocked(const struct pins *all, uint64_t id);

#endif
