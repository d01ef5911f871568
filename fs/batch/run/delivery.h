/* SPDX-License-Identifier: MIT */
/* The core of the caller of `map -S`. It decides which results are printed, what
 * a new reader is told, and how the batch ends. It does no I/O. Both caller.c and
 * the simulator drive it.
 *
 * hosts/plan.h chooses the reader, and may replace it in any of these states:
 *
 *   NONE -> READING -> COMPLETE -> FINISHED
 *    ^       |   `--------|------> STOPPED   it exited with items left
 *    `-------+------------'  it was killed, or has lost its daemon
 *
 * Each result is printed exactly once, because:
 *
 * 1. A result is printed only when all of it has come from one reader. So a
 *    reader may be lost at any byte.
 * 2. A printed task is TASK_COLLECTED. A new reader is told not to fetch those
 *    results, and whatever it sends about them is ignored.
 * 3. The hosts keep the batch until the reader is FINISHED, and all output has
 *    been written.
 *
 * A large output need not pass through the reader. The reader sends its location
 * instead, and waits while the caller *pulls* it from the host that has it. The
 * next receipt says how many bytes came. If that host is not connected, or fails,
 * the reader fetches the rest as usual, and so it alone decides what is lost. */
#ifndef FS_BATCH_RUN_DELIVERY_H
#define FS_BATCH_RUN_DELIVERY_H

#include "fs/batch/run/printer.h"
#include "fs/batch/hosts/plan.h"

enum reader_state {
	READER_NONE,
	READER_READING,
	READER_COMPLETE, /* it has sent every result */
	READER_FINISHED,
	READER_STOPPED,
};

/* Set the first group, and leave the rest zero. */
struct delivery {
	struct plan *plan;
	struct tasks *tasks; /* the items so far */
	bool retries_failed; /* --retry-failed */
	bool keeps_queue;    /* -Q */
	/* Append n bytes to a buffer, and return their position in it. */
	uint64_t (*store)(const void *bytes, size_t n);
	/* Print the result of task, whose parts are in that buffer. */
	void (*print)(struct task *task, const struct extent parts[N_PARTS]);

	const struct task *first_failed; /* of the printed tasks, or NULL */

	/* Private to delivery.c. */
	bool starts_over; /* discard the results of a kept batch */
	bool has_view;
	uint8_t view[VIEW_BYTES]; /* of the first reader, for all later ones */
	unsigned n_crashes;	  /* of readers, since the last result */
	uint32_t pull_serial;	  /* of the latest pull, for any reader */
	struct {
		enum reader_state state;
		int status;	    /* once it has exited */
		enum ending ending; /* of FRAME_COMPLETE */
		bool wants_items;
		size_t n_sent;		      /* items */
		struct extent parts[N_PARTS]; /* of the incoming result */
		uint32_t n_received;	      /* results */
		/* The demand sent in the last FRAME_RECEIVED, and the results
		 * received since. */
		enum flow_demand demand;
		uint64_t reported_ms, n_new_bytes;
		bool is_pulling, awaits_receipt;
		size_t source;	       /* the host of that pull */
		uint32_t n_pulls;      /* that have finished */
		uint64_t pulled_bytes; /* in the latest */
	} reader;
};

/* There is a new reader. Append the body of its FRAME_READ. */
void delivery_begin(struct delivery *d, struct buf *body);

/* Return whether request, the body of a FRAME_READ, says that the caller
 * already has this item's result. */
bool delivery_has(struct bytes_in request, uint32_t number);

/* Append the body of the next FRAME_ITEMS. Returns false if none is due. */
bool delivery_take_items(struct delivery *d, bool is_input_over,
			 struct buf *body);

/* Append the body of the next FRAME_RECEIVED. Returns false if none is due. */
bool delivery_take_receipt(struct delivery *d, enum flow_demand demand,
			   uint64_t now_ms, struct buf *body);

/* Return whether --halt has ended the batch, so that no more results come. */
bool delivery_is_halted(const struct delivery *d);

/* Process a frame from the current reader, or FRAME_PULLED from any host. */
void delivery_hear(struct delivery *d, enum frame type, struct bytes_in body);

/* Process FRAME_LOCATED from the current reader. Appends the body of a FRAME_PULL
 * and returns the host to send it to, or returns PLAN_NOBODY. */
size_t delivery_pull(struct delivery *d, struct bytes_in located,
		     struct buf *request);

/* Return whether the buffer holds the beginning of an incoming result. */
bool delivery_is_receiving(const struct delivery *d);

/* All results so far have been written. Ends the plan if no more will come. */
void delivery_flushed(struct delivery *d);

/* Return whether the hosts had kept this batch after it ended with failures. */
bool delivery_was_kept(const struct plan *p);

#endif
