/* SPDX-License-Identifier: MIT */
/* Runs the batch that the command line of `map` describes.
 *
 *   input.c -> submit -> the queue -> workers, here (pool_child.c) or elsewhere
 *                           |
 *   results.c <- tracker.c <'
 *       |
 *       v
 *   printer.c
 *
 * The state of a batch is in its queue, so it can be resumed
 * at any time, and on any number of machines. */
#ifndef FS_CLI_BATCH_RUN_BATCH_H
#define FS_CLI_BATCH_RUN_BATCH_H

#include "fs/cli/batch/run/input.h"
#include "fs/cli/batch/hosts/message.h"
#include "fs/cli/work/pool.h"

#define BATCH_NO_ITEM UINT32_MAX

struct flow;

/* The keys that a private queue has besides those of an input that is done. */
enum leftovers {
	LEFT_NOTHING,
	LEFT_SUPERSEDED, /* any that have ended, and this run has resumed their batch */
	LEFT_RESULTS,  /* successes of another run */
	LEFT_FAILURES, /* failures of another run, too */
	/* Like LEFT_SUPERSEDED, but with output. Nothing records whether it was printed,
	 * and the repeated command may have overwritten it. */
	LEFT_OUTPUT,
	LEFT_WORK, /* some are unfinished */
};

/* With -S, the reader (the `map` that collects results on a host) uses these
 * callbacks to send results to the user's `map`, the caller. Another process
 * runs the workers; see remote.h. Items are identified by their position in the
 * input. */
struct batch_caller {
	/* Send n bytes of a result. `part` is an enum part (printer.h). */
	void (*put)(unsigned part, const char *bytes, size_t n);
	/* End the result that put() has sent. If number is BATCH_NO_ITEM, the
	 * caller discards those bytes. */
	void (*end)(uint32_t number, bool has_failed);
	/* Return whether the caller already has this item's result. */
	bool (*has)(uint32_t number);
	/* Send FRAME_ACCEPTED, FRAME_REVIEWED, FRAME_ADMITTED, FRAME_REFRESHED,
	 * FRAME_DELAYED or FRAME_COMPLETE. */
	void (*send_status)(enum frame type, uint8_t value);
	/* Read the caller's receipts, and pass them to flow. Call this when fd
	 * is readable. */
	void (*read_receipts)(struct flow *flow);
	/* Send a warning, which is printed ahead of buffered results. */
	void (*warn)(const char *text);
	/* Ask the caller to fetch the rest of a result's stdout directly from
	 * the host of `node`. Blocks, and returns the number of bytes that the
	 * caller received. */
	uint64_t (*pull)(struct flow *flow, const char *node,
			 const struct bytes_in *location);
	int fd;
	bool is_pending; /* a host has yet to store the job of this run */
	unsigned n_old_workers; /* the workers that the hosts then stop */
	bool is_resumed;	/* this reader takes over from an earlier one */
	bool knows_review;	/* the caller has received FRAME_REVIEWED */
};

struct batch {
	const struct batch_caller *caller; /* NULL without -S */
	/* The shell-quoted options that select the hosts, for use in suggested
	 * commands. NULL without -S. */
	const char *host_options;
	bool has_temporary_ring; /* the ring was created for this batch */
	struct input *input;
	const struct template *template;
	struct pool pool; /* the local workers; unused without a command */
	bool owns_queue;  /* -Q was not given; see unnamed.h */
	const char *name; /* the name of that queue */
	/* What to do with an item that the queue already has: use its result, unless
	 * it has failed and retries_failed is set; run it again; or refuse the input. */
	bool resumes, retries_failed, is_fresh, refuses_existing;
	bool was_fresh_given; /* --fresh, which sets is_fresh only with -Q */
	bool keeps_order, has_tags;
	const char *joblog;  /* --joblog, or NULL */
	unsigned halt_after; /* halt after this many failed items; 0: never */
	bool halts_now;	     /* halting also stops running commands */
	/* Called before the first item is submitted. Until then, the run may be refused, and
	 * must change nothing. */
	void (*on_accepted)(const struct cli *c);
};

/* Return whether the queue of b ends with the batch. Otherwise it is the user's. */
static inline bool batch_has_private_queue(const struct batch *b)
{
	return b->owns_queue || b->has_temporary_ring;
}

/* Return whether b was started with --resume=BATCH. */
static inline bool batch_resumes_own(const struct batch *b)
{
	return b->owns_queue && b->resumes;
}

/* Run b in the queue of c, and print the results. Returns the exit status. */
int batch_run(struct cli *c, const struct batch *b);

#endif
