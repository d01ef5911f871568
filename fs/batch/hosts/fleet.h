/* SPDX-License-Identifier: MIT */
/* The caller's side of `up`, `down` and `map -S`: a link to each host, and the
 * loop that carries out the plan.
 *
 *   caller                         each host
 *   plan.c <-> fleet.c - link.c - ssh - agent.c - instance.c `ringfs mount`
 *                                          |----- keeper.c  the workers
 *                                          `----- job.c     the reader, on one */
#ifndef FS_BATCH_HOSTS_FLEET_H
#define FS_BATCH_HOSTS_FLEET_H

#include <poll.h>

#include "fs/batch/hosts/logins.h"
#include "fs/batch/hosts/plan.h"

#define FLEET_NAME_SIZE 13 /* of a batch */

struct fleet;

/* Callbacks for a batch's input and output on the caller's machine. */
struct fleet_batch {
	/* want() fills in two descriptors for poll(2), and serve() handles
	 * them. serve() returns 0, or an exit status that aborts the batch. */
	void (*want)(struct pollfd p[2]);
	int (*serve)(const struct pollfd p[2]);
	/* Called for a new reader: append the body of FRAME_READ. */
	void (*begin)(struct buf *body);
	/* Append the body of the next FRAME_ITEMS. False: none is ready. */
	bool (*take_items)(struct buf *body);
	bool (*take_receipt)(struct buf *body); /* likewise: FRAME_RECEIVED */
	/* Handle a frame from or about the current reader, or FRAME_PULLED. */
	void (*on_frame)(enum frame type, struct bytes_in body);
	/* Turn FRAME_LOCATED into FRAME_PULL. Returns its host, or PLAN_NOBODY. */
	size_t (*pull)(struct bytes_in located, struct buf *request);
	void (*before_message)(void);
};

struct fleet {
	const char *verb;
	struct logins *logins; /* at least one */
	struct job job;	       /* the port and the hosts' jobs are filled in */
	const char *dir_id;    /* "up", or the name of a batch */
	const struct fleet_batch *batch; /* for GOAL_BATCH */
	struct plan plan; /* input: is_forced; output: the outcome */
};

/* Reach job.goal, and return the exit status. Hosts that cannot take part are
 * named on stderr. */
int fleet_run(struct fleet *f);
void fleet_finish(struct fleet *f);

#endif
