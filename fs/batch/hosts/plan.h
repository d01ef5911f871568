/* SPDX-License-Identifier: MIT */
/* What to do on which host: the core of `up`, `down` and `map -S`.
 *
 * It does no I/O. The driver (fleet.c) reports events, and calls plan_step(),
 * which asks for actions. The states of a host:
 *
 *   CONNECTING -> GREETED -> PROBING -> PROBED -> ACCEPTED -> STARTING -> MEMBER
 *    ^             |  |                                          ^
 *    |             |  `----- it has a state of the ring ---------'
 *    |             `-> ASIDE  it cannot take part, but is cleaned up at the end
 *    `-- AWAY <- any state: the connection is lost, or a step has failed
 *
 *   any state with a connection -> ENDING -> ENDED
 *
 * A cluster is bootstrapped only if no responding host has cluster state, or if
 * the voters of a batch's cluster are known to have lost theirs (with
 * --fresh: are absent). `up` needs a
 * response from every host. In a new cluster, commands wait until it can
 * tolerate a failure; until then the cluster may be abandoned.
 *
 * To pause a batch, all hosts are first told to stop their commands. If one does
 * not confirm that, the others close the queue, so the log gives it no more keys.
 * The next caller keeps it closed until its reader has removed the obsolete keys, and
 * from then on reopens it whenever it is reported closed. An agent never does that
 * by itself, because its caller may be gone. */
#ifndef FS_BATCH_HOSTS_PLAN_H
#define FS_BATCH_HOSTS_PLAN_H

#include "fs/batch/hosts/message.h"

#define PLAN_NOBODY ((size_t)-1)

enum host_state {
	HOST_CONNECTING,
	HOST_GREETED,
	HOST_PROBING,
	HOST_PROBED,
	HOST_ACCEPTED,
	HOST_STARTING,
	HOST_MEMBER,
	HOST_ASIDE,
	HOST_ENDING,
	HOST_AWAY,
	HOST_ENDED,
	HOST_N_STATES
};

enum plan_action {
	ACT_CONNECT,
	ACT_DISCONNECT,
	ACT_PROBE, /* the hosts in plan_host.targets */
	ACT_START, /* as plan_host.start and .via say */
	ACT_WORK,
	ACT_READ,
	ACT_REOPEN,
	ACT_STOP,
	ACT_END,    /* as plan.ending says */
	ACT_SAY,    /* plan_host.why; for PLAN_NOBODY, plan.why */
	ACT_RECORD, /* plan.record; for PLAN_NOBODY */
};

/* What later callers must know about an obsolete run. The strings are borrowed. */
struct plan_record {
	const char *ring;
	enum tombstone tombstone; /* for ring */
	/* If not NULL, ring is the new run, and any other one on this node is obsolete. */
	const char *absent;
};

struct plan_host {
	char name[NODE_NAME_SIZE]; /* the name to give a new node */
	enum host_state state;
	struct report report;
	char why[WHY_SIZE]; /* why the host is excluded, or empty */

	size_t targets[PROBES_MAX], n_targets;
	bool reaches[PROBES_MAX];
	struct start start;
	size_t via; /* the index in targets of the member that it joins */

	bool works;
	bool has_stopped; /* its commands, at the end */
	bool may_have_files;
	bool has_no_state; /* as reported, and no node was started since */
	uint64_t retry_ms; /* when it is AWAY; UINT64_MAX: never */
	unsigned n_failures;
};

/* Set the first six members, and the names of the hosts; leave the rest zero. */
struct plan {
	enum goal goal;
	bool is_forced; /* GOAL_REMOVE: even with unfinished keys */
	struct plan_host *hosts;
	size_t n_hosts;
	/* Must not call the functions below. */
	void (*act)(void *data, enum plan_action action, size_t host);
	void *data;

	bool may_start_over; /* optional: `map --fresh` */

	bool is_over;
	int status; /* the exit status */
	char why[WHY_SIZE];
	enum ending ending;
	struct plan_record record;
	bool leaves_note;  /* hosts keep report.discarded after the cleanup */
	bool closes_queue; /* with END_PAUSE: some host may still have workers */
	bool is_guest;	   /* the batch uses the ring of `up` */
	bool is_reviewed;  /* a reader has asked to reopen this ring's queue */
	bool is_admitted;  /* a reader has let commands run in this ring */
	size_t reader;	   /* the host whose `map` collects the results */

	/* Private to plan.c and census.c. */
	char ring[ID_SIZE]; /* empty: there is none yet */
	bool is_decided, has_served, has_said_wait;
	bool has_begun; /* commands may run in this ring */
	/* A cluster that lost its quorum too early. */
	char abandoned[ID_SIZE];
	bool is_fresh; /* we bootstrapped the cluster; no command has run */
	/* Of the batch's earlier runs, including hosts that have not answered. */
	char voters[VOTERS_MAX][NODE_NAME_SIZE];
	size_t n_voters;
	uint64_t now_ms;
	uint64_t ready_ms;  /* when a member was last ready */
	uint64_t reader_ms; /* when the reader was last ready */
	uint64_t busy_ms;   /* last bootstrap or, for `up`, node start */
	/* Until then, switch to an earlier ring of this batch if one is
	 * found. */
	uint64_t resume_ms;
	uint64_t ending_ms;
};

/* Connect to all hosts. The time is 0. */
void plan_begin(struct plan *p);

/* Act on the events so far. Call this after events, and several times a
 * second. */
void plan_step(struct plan *p, uint64_t now_ms);

/* Return the facts of host's node in the ring that is used. */
const struct node_facts *plan_node(const struct plan *p, size_t host);

/* Append a space and the name of each voter of the batch that is not in p->hosts. */
void plan_put_left_out(const struct plan *p, struct text *out);

/* ---- Events ---- */

void plan_reported(struct plan *p, size_t host, const struct report *r);
/* The host has finished probing. reaches has one entry per target. */
void plan_probed(struct plan *p, size_t host, const bool *reaches);
void plan_started(struct plan *p, size_t host);
void plan_stopped(struct plan *p, size_t host);
void plan_ended(struct plan *p, size_t host);
/* The host has answered with a failure, so its last report is complete; without
 * a report, it has no state. Call plan_failed() next. */
void plan_declined(struct plan *p, size_t host);
/* The connection was lost, or a request failed. may_pass means that the error
 * is temporary. */
void plan_failed(struct plan *p, size_t host, const char *why, bool may_pass);

/* The reader has found that the queue holds nothing but the caller's items. */
void plan_admitted(struct plan *p);
/* End this caller's part in the batch, for example with END_REMOVE or
 * END_PAUSE. */
void plan_end(struct plan *p, enum ending ending, int status);

#endif
