/* SPDX-License-Identifier: MIT */
/* Flow control for the results of `map`.
 *
 * A node keeps each result pinned (safe from eviction) until it gets a receipt,
 * and pauses the batch while too much is pinned (fs/output/pins.h). Results are
 * fetched only as fast as the printer takes them, so a slow consumer pauses the
 * commands:
 *
 *   worker -> store --fetch--> results.c --(ssh, with -S)--> printer
 *               ^-----receipt---- flow.c <---count, demand-----'
 *
 * Functions that take fd, a descriptor from fetch_open(), block like
 * fetch_next(). They ignore errors, because their work is repeated later. */
#ifndef FS_CLI_BATCH_RUN_FLOW_H
#define FS_CLI_BATCH_RUN_FLOW_H

#include "fs/cli/fetch.h"
#include "fs/cli/wait/tracker.h"

#define FLOW_GROUP_MAX (OUTPUT_QUERIES_MAX / OUTPUT_N_STREAMS)

/* Which results the printer has space for. */
enum flow_demand {
	FLOW_ALL,
	FLOW_NEXT, /* with -k: only the next result in input order */
	FLOW_NONE,
	FLOW_AHEAD, /* all results, with a larger window of bytes in flight */
};

/* Set the members up to is_unlimited, and zero the rest. */
struct flow {
	struct tracker *tracker;
	/* Called once, when a node first pauses for lack of output space. May
	 * be NULL. */
	void (*warn)(const char *text);
	bool is_unlimited; /* fetch results even if the printer is behind */

	uint32_t n_sent; /* results passed to the printer so far */

	/* Private to flow.c. */
	uint32_t n_received;
	enum flow_demand demand;
	/* Nodes pin this batch's results. Without that, fetching is never
	 * delayed, because a waiting result could be evicted. */
	bool has_pins;
	/* Pinned results that were passed to the printer, and still need a
	 * receipt. */
	struct flow_result *sent;
	size_t n, cap;
	/* The total size of `sent`, and the size of the latest result. */
	uint64_t sent_bytes, last_bytes;
	size_t next;	    /* index of the first task that is not collected */
	uint64_t probe_ms;  /* when to check whether task `next` is running */
	uint64_t active_ms; /* time of the latest result or sweep */
	/* Skip the sweep for pinned results until clean_ms, as long as the
	 * number of ended keys is still n_swept. */
	uint64_t clean_ms, n_swept;
};

void flow_finish(struct flow *f);

/* Choose the TASK_ENDED tasks to fetch now, as if by tasks_take(). Returns their
 * number. */
size_t flow_take(struct flow *f, int fd, struct task *out[FLOW_GROUP_MAX]);

/* Return whether the window of bytes in flight is full, so that fetching must
 * pause. */
bool flow_is_full(const struct flow *f);

/* Record that a result was passed to the printer. streams is NULL if no output
 * was fetched. */
void flow_sent(struct flow *f, const struct fetch *streams);

/* Record that the printer has received n results in total, and what it has
 * space for. */
void flow_received(struct flow *f, uint32_t n, enum flow_demand demand);

/* Send the receipts that are due. */
void flow_run(struct flow *f, int fd);

/* Return whether fetching must pause until the printer catches up. */
bool flow_is_throttled(const struct flow *f);

/* Return when to call flow_take() and flow_run() even if no task ends. */
uint64_t flow_due(const struct flow *f);

#endif
