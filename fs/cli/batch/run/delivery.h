/* SPDX-License-Identifier: MIT */
/* The core of the caller of `map -S`. It decides which results are printed, what
 * a new reader is told, and how the batch ends. It does no I/O. Both caller.c and
 * the simulator drive it.
 *
 * hosts/plan.h chooses the reader, and may replace it in any of these states:
 *
 *   NONE -> READING -> COMPLETE -> FINISHED
 *    ^       |   `--------|------> STOPPED   the reader exited early
 *    `-------+------------'  the reader was killed, or lost its daemon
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
 * A large output need not pass through the reader. The reader sends its
 * location instead, and waits while the caller *pulls* it from the host that
 * has it. The next receipt says how many bytes came. If that host is not
 * connected, or fails, the reader fetches the rest as usual, so only the reader
 * decides whether output is lost. */
#ifndef FS_CLI_BATCH_RUN_DELIVERY_H
#define FS_CLI_BATCH_RUN_DELIVERY_H

#include "fs/cli/batch/run/printer.h"
#include "fs/cli/batch/hosts/plan.h"

#define DELIVERY_HEAD_BYTES 5 /* of FRAME_READ, before its bitmap */

enum reader_state {
	READER_NONE,
	READER_READING,
	READER_COMPLETE, /* the reader has sent every result */
	READER_FINISHED,
	READER_STOPPED,
};

/* Set the members up to print(), and zero the rest. */
struct delivery {
	struct plan *plan;
	struct tasks *tasks; /* the items so far */
	bool keeps_queue;    /* -Q */
	/* Append n bytes to a buffer, and return their position in it. */
	uint64_t (*store)(const void *bytes, size_t n);
	/* Print the result of task. `parts` holds positions that store() returned. */
	void (*print)(struct task *task, const struct extent parts[N_PARTS]);

	/* The first task that was printed as failed, or NULL. */
	const struct task *first_failed;
	bool is_refreshed;     /* FRAME_REFRESHED has arrived */
	bool is_left_to_other; /* the batch goes on for another caller */
	bool has_bad_input; /* set this if a part of the input was rejected or not read */

	/* Private to delivery.c. */

	unsigned n_crashes; /* reader crashes since the last result */
	/* Serial number of the latest FRAME_PULL, counted across all readers. */
	uint32_t pull_serial;
	struct {
		enum reader_state state;
		int status;		  /* the reader's exit status */
		enum leftovers leftovers; /* from FRAME_COMPLETE */
		bool wants_items;
		bool is_stored; /* the last receipt has said that no job is pending */
		size_t n_sent; /* items sent to this reader */
		/* The parts of the incoming result that are stored so far. */
		struct extent parts[N_PARTS];
		uint32_t n_received; /* results received from this reader */
		/* The demand and the time of the last FRAME_RECEIVED, and the
		 * bytes of results received since then. */
		enum flow_demand demand;
		uint64_t reported_ms, n_new_bytes;
		bool is_pulling, awaits_receipt;
		size_t source;	       /* the host that output is pulled from */
		uint32_t n_pulls;      /* finished pulls */
		uint64_t pulled_bytes; /* bytes received in the latest pull */
	} reader;
};

/* There is a new reader. Append the body of its FRAME_READ. */
void delivery_begin(struct delivery *d, struct buf *body);

/* Return whether request, the body of a FRAME_READ, says that the caller
 * already has this item's result. */
bool delivery_has_result(struct bytes_in request, uint32_t number);

/* Append the body of the next FRAME_ITEMS. Returns false if none is due. */
bool delivery_put_next_items(struct delivery *d, bool is_input_over,
			     struct buf *body);

/* Append the body of the next FRAME_RECEIVED. Returns false if none is due. */
bool delivery_put_next_receipt(struct delivery *d, enum flow_demand demand,
			       uint64_t now_ms, struct buf *body);

/* Return whether --halt has ended the batch, so that no more results come. */
bool delivery_is_halted(const struct delivery *d);

/* Process a frame from the current reader, or FRAME_PULLED from any host. */
void delivery_handle_frame(struct delivery *d, enum frame type,
			   struct bytes_in body);

/* Process FRAME_LOCATED from the current reader. Appends the body of a FRAME_PULL
 * and returns the host to send it to, or returns PLAN_NOBODY. */
size_t delivery_pull(struct delivery *d, struct bytes_in located,
		     struct buf *request);

/* Return whether the buffer holds the beginning of an incoming result. */
bool delivery_is_receiving(const struct delivery *d);

/* Call this when all results so far have been written. It calls plan_end() if
 * no more will come. */
void delivery_flushed(struct delivery *d);

#endif
