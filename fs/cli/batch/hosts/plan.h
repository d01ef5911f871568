/* SPDX-License-Identifier: MIT */
/* What to do on which host: the core of `up`, `down` and `map -S`.
 *
 * It does no I/O. The driver (fleet.c) reports events, and calls plan_step(),
 * which asks for actions. The states of a host:
 *
 *   CONNECTING -> GREETED -> PROBING -> PROBED -> ACCEPTED -> STARTING -> MEMBER
 *    ^             |  |                                          ^
 *    |             |  `----- it already has a node of the ring --'
 *    |             `-> EXCLUDED  unusable, but still cleaned up at the end
 *    `-- AWAY <- any state: the connection is lost, or a step has failed
 *
 *   any state with a connection -> ENDING -> ENDED
 *
 * A cluster is bootstrapped only if no responding host has cluster state, or if
 * the voters of a batch's cluster are known to have lost theirs or, with
 * --fresh, are absent. `up` bootstraps only if every host has responded. In a
 * new cluster, commands wait until it can tolerate a failure; until then the
 * cluster may be abandoned.
 *
 * To pause a batch, all hosts are first told to stop their commands. If one
 * does not confirm that, the others close the queue, so that the ring assigns
 * that host no more keys. The next caller keeps the queue closed until its
 * reader has accepted the input, and from then on reopens it whenever it
 * is reported closed. An agent never reopens it by itself, because its caller
 * may be gone. */
#ifndef FS_CLI_BATCH_HOSTS_PLAN_H
#define FS_CLI_BATCH_HOSTS_PLAN_H

#include "fs/cli/batch/hosts/message.h"

#define PLAN_NOBODY ((size_t)-1)

enum host_state {
	HOST_CONNECTING,
	HOST_GREETED,
	HOST_PROBING,
	HOST_PROBED,
	HOST_ACCEPTED,
	HOST_STARTING,
	HOST_MEMBER,
	HOST_EXCLUDED,
	HOST_ENDING,
	HOST_AWAY,
	HOST_ENDED,
	HOST_N_STATES
};

enum plan_action {
	ACT_CONNECT,
	ACT_DISCONNECT,
	ACT_PROBE,  /* test connections to the hosts in plan_host.targets */
	ACT_START,  /* start the node; see plan_host.start and .via */
	ACT_WORK,   /* start the workers */
	ACT_READ,   /* start the reader, which collects the results */
	ACT_ACCEPT, /* store the pending job */
	ACT_REOPEN,
	ACT_STOP,
	ACT_END, /* end the session as plan_ending() specifies */
	/* Print plan_host.why, or plan.why if the host is PLAN_NOBODY. */
	ACT_PRINT,
};

struct plan_host {
	char name[NODE_NAME_SIZE]; /* the name to give a new node */
	enum host_state state;
	struct report report;
	char why[WHY_SIZE]; /* why the host is excluded, or empty */

	size_t targets[PROBES_MAX], n_targets;
	bool reaches[PROBES_MAX];
	struct start start;
	/* Index in `targets` of the member to join, or PLAN_NOBODY. */
	size_t via;

	bool works;
	bool is_accepting; /* it has got ACT_ACCEPT on this connection */
	bool must_leave;   /* the host gets END_LEAVE instead of END_DESTROY */
	bool has_stopped;  /* the host has acknowledged ACT_STOP or ACT_END */
	bool may_have_files;
	/* The host reported no node state, and no node was started since. */
	bool has_no_state;
	/* When to reconnect in HOST_AWAY; UINT64_MAX: never. */
	uint64_t retry_ms;
	unsigned n_failures;
};

/* Set the first six members, and the names of the hosts; leave the rest zero. */
struct plan {
	enum goal goal;
	bool is_forced; /* `down --remove --force` */
	struct plan_host *hosts;
	size_t n_hosts;
	/* Perform an action. It must not call plan_step() or report events. */
	void (*act)(void *data, enum plan_action action, size_t host);
	void *data;

	bool must_exist;     /* optional: `map --resume=BATCH` */
	bool may_start_over; /* optional: `map -Q NAME --fresh` */

	bool is_over;
	int status; /* the exit status */
	char why[WHY_SIZE];
	enum ending ending;
	/* The report of a host whose conflict has ended the plan, or NULL. */
	const struct report *refusal;
	/* With END_PAUSE: close the queue, because an unreachable host may
	 * still have workers. */
	bool closes_queue;
	bool is_guest;	  /* the batch uses the ring of `up` */
	bool is_accepted; /* a reader has sent FRAME_ACCEPTED */
	bool is_reviewed; /* a reader has accepted the input in this ring */
	bool is_admitted; /* a reader has let commands run in this ring */
	size_t reader;	  /* the host whose `map` collects the results */

	/* Private to plan.c and census.c. */
	char ring[ID_SIZE]; /* the chosen ring's ID, or empty */
	bool is_decided, has_served, has_reported_wait;
	bool has_begun; /* workers were started in this ring */
	/* The ID of a ring that this plan has given up, or empty. */
	char abandoned[ID_SIZE];
	bool is_new_ring; /* we bootstrapped the cluster; no command has run */
	/* The voters of the batch's earlier runs, including hosts that have not
	 * answered. */
	char voters[VOTERS_MAX][NODE_NAME_SIZE];
	size_t n_voters;
	uint64_t now_ms;
	uint64_t ready_ms;  /* when a member was last ready */
	uint64_t reader_ms; /* when the reader was last ready */
	/* When the ring was bootstrapped or, for `up`, when a host was last
	 * connecting or starting. */
	uint64_t busy_ms;
	/* Until this time, switch to an earlier ring of this batch if one is
	 * found. */
	uint64_t resume_ms;
	uint64_t ending_ms;
};

/* Connect to all hosts. The clock of plan_step() starts at 0 here. */
void plan_begin(struct plan *p);

/* Act on the events so far. Call this after events, and several times a
 * second. */
void plan_step(struct plan *p, uint64_t now_ms);

/* Return the host's node in the ring in use: the batch's own, or that of `up`. */
const struct node_facts *plan_node(const struct plan *p, size_t host);

/* Return how the host must end its session. */
enum ending plan_ending(const struct plan *p, size_t host);

/* Append a space and the name of each voter of the batch that is not in p->hosts. */
void plan_put_unlisted_voters(const struct plan *p, struct text *out);

/* ---- Events ---- */

void plan_reported(struct plan *p, size_t host, const struct report *r);
/* The host has finished probing. reaches has one entry per target. */
void plan_probed(struct plan *p, size_t host, const bool *reaches);
void plan_started(struct plan *p, size_t host);
void plan_stopped(struct plan *p, size_t host);
void plan_ended(struct plan *p, size_t host);
/* The host itself has reported a failure. So its last report tells whether it
 * has node state, and a host that sent none has no state. Call plan_failed()
 * next. */
void plan_declined(struct plan *p, size_t host);
/* The connection was lost, or a request failed. If is_transient, a batch
 * reconnects later. */
void plan_failed(struct plan *p, size_t host, const char *why,
		 bool is_transient);

/* The reader has checked the queue, and workers may start. */
void plan_admitted(struct plan *p);
/* End this caller's part in the batch, for example with END_REMOVE or
 * END_PAUSE. */
void plan_end(struct plan *p, enum ending ending, int status);

#endif
