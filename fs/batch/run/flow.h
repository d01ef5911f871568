/* SPDX-License-Identifier: MIT */
/* Flow control for the results of `map`.
 *
 * A node keeps each result pinned until it gets a receipt, and pauses the batch
 * while too much is pinned (fs/output/pins.h). Results are fetched only as fast
 * as the printer takes them, so a slow consumer pauses the commands:
 *
 *   worker -> store --fetch--> results.c --(ssh, with -S)--> printer
 *               ^-----receipt---- flow.c <---count, demand-----'
 *
 * Functions that take fd, a descriptor from fetch_open(), block like
 * fetch_next(). They ignore errors, because their work is repeated later. */
#ifndef FS_BATCH_RUN_FLOW_H
#define FS_BATCH_RUN_FLOW_H

#include "fs/cli/fetch.h"
#include "fs/cli/wait/tracker.h"

#define FLOW_GROUP_MAX (OUTPUT_QUERIES_MAX / OUTPUT_N_STREAMS)

/* Which results the printer has space for. */
enum flow_demand {
	FLOW_ALL,
	FLOW_NEXT, /* with -k: the one that it can print next */
	FLOW_NONE,
	FLOW_AHEAD, /* all, and several large ones may be on their way */
};

/* Set the first group, and leave the rest zero. */
struct flow {
	struct tracker *tracker;
	/* Reports the first pause of a node. May be NULL. */
	void (*warn)(const char *text);
	bool is_unlimited; /* fetch regardless of the demand */

	uint32_t n_sent; /* calls of flow_sent() */

	/* Private to flow.c. */
	uint32_t n_received;
	enum flow_demand demand;
	bool has_pins; /* otherwise, results that wait could be evicted */
	struct flow_result *sent; /* pinned, and without a receipt */
	size_t n, cap;
	uint64_t sent_bytes, last_bytes; /* of `sent`; of the latest result */
	size_t next;			 /* the first task not collected */
	uint64_t probe_ms;		 /* when to ask about that task */
	uint64_t active_ms;		 /* of the latest result or sweep */
	/* No sweep before clean_ms, while n_swept keys have ended. */
	uint64_t clean_ms, n_swept;
};

void flow_finish(struct flow *f);

/* Choose the TASK_ENDED tasks to fetch now, as if by tasks_take(). Returns their
 * number. */
size_t flow_take(struct flow *f, int fd, struct task *out[FLOW_GROUP_MAX]);

/* Return whether so much is on its way that the rest of a group must wait. */
bool flow_is_full(const struct flow *f);

/* A collected result was passed on. streams is NULL if nothing was fetched. */
void flow_sent(struct flow *f, const struct fetch *streams);

/* The printer has received n results in total. */
void flow_received(struct flow *f, uint32_t n, enum flow_demand demand);

/* Send the receipts that are due. */
void flow_run(struct flow *f, int fd);

/* Return whether ended tasks must wait for the printer. */
bool flow_is_held(const struct flow *f);

/* Return when to call flow_take() and flow_run() even if no task ends. */
uint64_t flow_due(const struct flow *f);

#endif
