/* SPDX-License-Identifier: MIT */
/* The caller's side of `up`, `down` and `map -S`: a link to each host, and the
 * loop that carries out the plan.
 *
 *   caller                         each host
 *   plan.c <-> fleet.c - link.c - ssh - agent.c - instance.c `ringfs mount`
 *                                          |----- keeper.c  the workers
 *                                          `----- job.c     the reader (one host) */
#ifndef FS_CLI_BATCH_HOSTS_FLEET_H
#define FS_CLI_BATCH_HOSTS_FLEET_H

#include <poll.h>

#include "fs/cli/batch/hosts/logins.h"
#include "fs/cli/batch/hosts/plan.h"

#define FLEET_NAME_SIZE (BATCH_ID_DIGITS + 1)

struct fleet;

/* Callbacks for a batch's input and output on the caller's machine. */
struct fleet_batch {
	/* prepare_poll() fills in two descriptors for poll(2), and serve()
	 * handles them. serve() returns 0, or an exit status that aborts the
	 * batch. */
	void (*prepare_poll)(struct pollfd p[2]);
	int (*serve)(const struct pollfd p[2]);
	/* Called for a new reader: append the body of FRAME_READ. */
	void (*begin)(struct buf *body);
	/* Append the body of the next FRAME_ITEMS. False: none is ready. */
	bool (*put_next_items)(struct buf *body);
	/* Like put_next_items(), for FRAME_RECEIVED. */
	bool (*put_next_receipt)(struct buf *body);
	/* Handle a frame from or about the current reader, or FRAME_PULLED. */
	void (*on_frame)(enum frame type, struct bytes_in body);
	/* Build the FRAME_PULL for a FRAME_LOCATED. Returns the host to send it
	 * to, or PLAN_NOBODY. */
	size_t (*pull)(struct bytes_in located, struct buf *request);
	void (*before_message)(void);
};

struct fleet {
	const char *verb;
	struct logins *logins; /* the hosts; at least one */
	/* fleet_run() fills in the job's port, n_jobs and n_hosts. */
	struct job job;
	const char *dir_id;		 /* "up", or the batch ID */
	const struct fleet_batch *batch; /* for GOAL_BATCH */
	/* Set only is_forced and must_exist. After fleet_run(), this has
	 * the outcome. */
	struct plan plan;
};

/* Drive the hosts until job.goal is reached or fails, and return the exit
 * status. Hosts that cannot take part are reported on stderr. */
int fleet_run(struct fleet *f);
void fleet_finish(struct fleet *f);

#endif
