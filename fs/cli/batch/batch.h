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
 * All that matters is in the queue, so the same line can begin again at any
 * time, and on any number of machines. */
#ifndef FS_CLI_BATCH_BATCH_H
#define FS_CLI_BATCH_BATCH_H

#include "fs/cli/batch/input.h"
#include "fs/cli/batch/stale.h"
#include "fs/cli/work/pool.h"

/* With -S, the results are not printed but sent to a caller (remote.h), and the
 * workers are not this process's. Items go by their numbers in the input. */
struct batch_caller {
	void (*put)(unsigned part, const char *bytes, size_t n); /* enum part */
	/* All parts of its result were put. */
	void (*end)(uint32_t number, bool has_failed);
	bool (*has)(uint32_t number); /* the caller has that result already */
	/* Tell how the queue was found; or replace that by what the first reader
	 * of this caller has found. No item comes before this call. */
	void (*share_view)(struct stale_view *view);
	void (*start_workers)(void);
	void (*complete)(void); /* all items have their results */
	bool is_resumed;	/* another host has begun to send */
};

struct batch {
	const struct batch_caller *caller; /* NULL: without -S */
	struct input *input;
	const struct template *template;
	struct pool pool; /* without words: only others work */
	/* The queue is named after the command, so its results are used only
	 * while they are up to date. */
	bool owns_queue;
	bool is_fresh, retries_failed;
	uint64_t began_us; /* wall clock */
	bool keeps_order, has_tags;
	const char *joblog;  /* a path, or NULL */
	unsigned halt_after; /* failures; 0: never */
	bool halts_now;	     /* running commands are stopped then */
};

/* Run b in the queue of c, and print the results. Returns the exit status. */
int batch_run(struct cli *c, const struct batch *b);

#endif
