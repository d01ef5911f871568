/* SPDX-License-Identifier: MIT */
/* Runs the batch that the command line of `map` describes.
 *
 *   input.c -> submit -> the queue -> workers, here (pool_child.c) or elsewhere
 *                           |
 *   results.c <- tracker.c <'
 *       |   `-> review.c, if the result is from an earlier run
 *       v
 *   printer.c
 *
 * The state of a batch is in its queue, so the same command line can be run
 * again at any time, and on any number of machines. */
#ifndef FS_BATCH_RUN_BATCH_H
#define FS_BATCH_RUN_BATCH_H

#include "fs/batch/run/input.h"
#include "fs/batch/hosts/message.h"
#include "fs/batch/reuse/paths.h"
#include "fs/batch/reuse/rule.h"
#include "fs/cli/work/pool.h"

#define BATCH_NO_ITEM UINT32_MAX

struct flow;

/* With -S, results are sent to the caller (remote.h) instead of being printed,
 * and another process runs the workers. Items are identified by their position
 * in the input. */
struct batch_caller {
	void (*put)(unsigned part, const char *bytes, size_t n); /* enum part */
	/* Called after put() has been given the item's whole result.
	 * BATCH_NO_ITEM discards what it was given. */
	void (*end)(uint32_t number, bool has_failed);
	bool (*has)(uint32_t number); /* the caller has that result already */
	/* The caller's first reader sends its initial view of the queue. Later
	 * readers replace *view with that view. Called before any result is
	 * sent. */
	void (*share_view)(struct reuse_view *view);
	/* Send FRAME_REVIEWED, FRAME_ADMITTED or FRAME_COMPLETE. */
	void (*tell)(enum frame type, uint8_t value);
	/* Pass the caller's reports to flow, when fd is readable. */
	void (*hear)(struct flow *flow);
	void (*warn)(const char *text); /* printed ahead of waiting results */
	/* Let the caller get more of stdout from location, on the host of node.
	 * Blocks, and returns how many bytes it has got. */
	uint64_t (*pull)(struct flow *flow, const char *node,
			 const struct bytes_in *location);
	int fd;
	bool is_resumed;  /* taking over from another host */
	bool was_stopped; /* the last run, as by ^C */
};

struct batch {
	const struct batch_caller *caller; /* NULL: without -S */
	/* With -S, for commands that messages suggest: the options that name the
	 * hosts, quoted for a shell. Otherwise NULL. */
	const char *host_options;
	bool has_temporary_ring; /* which no other batch uses */
	struct input *input;
	const struct template *template;
	struct pool pool; /* no command: no local workers */
	/* The queue is named after the command, so its results are used only
	 * while they are up to date. */
	bool owns_queue;
	const struct paths *paths; /* of the command, if owns_queue */
	bool is_fresh, retries_failed;
	uint64_t began_us; /* wall clock */
	bool keeps_order, has_tags;
	const char *joblog;  /* a path, or NULL */
	unsigned halt_after; /* failures; 0: never */
	bool halts_now;	     /* halting also stops running commands */
};

/* Run b in the queue of c, and print the results. Returns the exit status. */
int batch_run(struct cli *c, const struct batch *b);

#endif
