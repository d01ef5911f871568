/* SPDX-License-Identifier: MIT */
/* Messages between the caller and its agent on a host, framed by frames.h. Both
 * ends run the same release, so the format may change between releases. The
 * exceptions are struct job and struct node_facts, which hosts also store.
 *
 * Each message_*() function both encodes and decodes one message. No I/O. */
#ifndef FS_CLI_BATCH_HOSTS_MESSAGE_H
#define FS_CLI_BATCH_HOSTS_MESSAGE_H

#include <limits.h>

#include "gossip/base/buf.h"
#include "gossip/base/text.h"

#define ID_SIZE		33
#define BATCH_ID_DIGITS 12 /* hexadecimal */
#define NODE_NAME_SIZE	256
#define WHY_SIZE	1024
#define KEY_FILE_SIZE	2048
#define ADDRESS_SIZE	64
#define ADDRESSES_MAX	8
#define PROBES_MAX	16 /* maximum hosts that a joining host probes */
#define VOTERS_MAX	8
#define DIGESTS_MAX	1024
#define WORK_FREE_MIB	64 /* free space needed to store output */
#define COUNT_UNKNOWN	UINT_MAX

enum frame {
	/* To the agent. */

	/* The first frame: message_request() | caller ID u64 | the host's ssh
	 * destination. */
	FRAME_JOB,
	FRAME_PING,  /* keepalive, sent every second */
	FRAME_PROBE, /* struct probe */
	FRAME_START, /* struct start */
	FRAME_WORK,  /* start the workers */
	/* Start the reader: READ_* flags u8 | sum of report.n_old_workers u32 |
	 * bitmap of the delivered items. */
	FRAME_READ,
	FRAME_ITEMS,  /* NUL-terminated items; empty at end of input */
	FRAME_REOPEN, /* reopen the queue that a FRAME_END has closed */
	FRAME_ACCEPT, /* store the job; see report.is_pending */
	FRAME_STOP,   /* stop the commands */
	FRAME_END,    /* enum ending u8 | closes_queue u8 */

	/* From the agent. */

	/* A struct report, sent every second, and before FRAME_STARTED. */
	FRAME_REPORT,
	FRAME_PROBED, /* struct probe, with the address that was reached first */
	FRAME_STARTED,
	FRAME_STOPPED,
	FRAME_ENDED,
	FRAME_FAILED,  /* an error message */
	FRAME_MORE,    /* the reader is ready for the next FRAME_ITEMS */
	FRAME_MESSAGE, /* the reader's standard error */
	FRAME_EXITED,  /* the reader's exit status u8 */

	/* From the reader, through the agent. */

	FRAME_ACCEPTED, /* the run is not refused, so pending jobs may be stored */
	/* The input is accepted, so a closed queue may be reopened. */
	FRAME_REVIEWED,
	FRAME_ADMITTED, /* the queue is checked, so workers may start */
	FRAME_OUTPUT,	/* enum part u8 | bytes */
	/* Ends the FRAME_OUTPUTs of one result: item u32 | has_failed u8. */
	FRAME_DELIVERED,
	/* All results are sent: enum leftovers u8 (run/batch.h). */
	FRAME_COMPLETE,
	/* From the agent. */
	FRAME_WARNING, /* the text of a warning for the user */

	/* To and from the reader; see fs/cli/batch/run/flow.h. */

	/* The caller's receipt: results received u32 | enum flow_demand u8 |
	 * finished pulls u32 | bytes of the last pull u64 | FRAME_ACCEPTED has
	 * arrived, and no job is pending u8 | FRAME_REVIEWED has arrived u8 */
	FRAME_RECEIVED,
	FRAME_NOTICE, /* the text of a reader's message for the user */
	/* Direct transfer of a large output; see fs/cli/batch/run/delivery.h. */
	FRAME_LOCATED, /* from the reader: node name as a chunk | location */
	FRAME_PULL,    /* to that node's agent: serial u32 | location */
	/* From that agent: serial u32 | bytes. A frame without bytes ends the
	 * transfer. */
	FRAME_PULLED,
	FRAME_REFRESHED, /* from the reader: --fresh has reached all items */
	FRAME_DELAYED,	 /* from the reader: whether any item is delayed, u8 */
};

#define READ_RESUMED   1 /* this reader takes over from an earlier one */
#define READ_REFRESHED 2 /* an earlier reader has sent FRAME_REFRESHED */
#define READ_REVIEWED  4 /* an earlier reader has sent FRAME_REVIEWED */
#define READ_PENDING   8 /* a host waits for FRAME_ACCEPT */

enum goal {
	GOAL_UP,
	GOAL_STOP,
	GOAL_REMOVE,
	GOAL_DROP, /* remove a batch */
	GOAL_BATCH,
};

enum ending {
	END_NONE,
	END_DETACH,  /* change nothing */
	END_PAUSE,   /* stop the commands */
	END_STOP,    /* stop the node */
	END_KEEP,    /* like END_REMOVE, but keep the results */
	END_REMOVE,  /* remove everything, once no other caller is there */
	END_DESTROY, /* remove everything */
	END_LEAVE,   /* leave the cluster, then remove everything */
};

/* The state of a batch on one host; state.h has the transitions. */
enum batch_state {
	STATE_NEW,
	STATE_PAUSED,
	STATE_RUNNING,
	STATE_DELIVERED,
	STATE_FAILED,
	STATE_KEPT,
};

/* Why a host has refused a job. */
enum conflict {
	CONFLICT_NONE,
	CONFLICT_IN_USE,   /* another caller runs it with different settings */
	CONFLICT_WORKING,  /* it runs detached, with different settings */
	CONFLICT_DETACHED, /* another batch of its series runs detached */
	CONFLICT_QUEUE,	   /* the batch has another queue; see report.queue */
};

/* A list of byte strings, which may contain NULs. */
struct strings {
	struct text *at; /* NUL-terminated; len excludes the NUL */
	size_t n, cap;
};

void strings_add(struct strings *s, const void *bytes, size_t n);
void strings_finish(struct strings *s);

/* Size of the header before a base file's contents: is_executable u8 | mtime
 * seconds u64 | nanoseconds u32. */
#define FILE_HEAD_BYTES 13

struct job {
	unsigned goal;
	unsigned port;	    /* the first port that a new node tries */
	bool is_port_given; /* the user gave --port */
	bool is_loopback;   /* this machine is the only host */

	/* The remaining members apply only to a batch. */
	unsigned n_jobs;  /* the N of N/HOST; 0: use -j */
	unsigned n_hosts; /* number of hosts; read only when a worker starts */
	bool keeps_queue; /* the user named the queue with -Q */
	char queue[NODE_NAME_SIZE], dir[PATH_MAX];
	struct strings arguments; /* the command line of `map` */
	struct strings variables; /* NAME=VALUE */
	struct strings paths;	  /* the --basefile paths, relative to dir */
	/* For each base file: a header of FILE_HEAD_BYTES, then its contents. */
	struct strings contents;
	char command[ID_SIZE],
		/* Digests of the command and of --slots; empty if an older
		 * release stored the job. */
		slots[ID_SIZE];

	/* These describe the caller, and are not stored. */
	bool resumes, is_fresh; /* --resume or --retry-failed; --fresh */
	bool has_begun; /* it has let commands run, so this host comes late */
};

void job_finish(struct job *job);

/* Describes a node. For a stopped node, the members and key counts are those
 * that were last recorded. */
struct node_facts {
	/* The ring's ID; empty if the node's state is missing or damaged. */
	char ring[ID_SIZE];
	char name[NODE_NAME_SIZE], key[KEY_FILE_SIZE];
	bool has_state, is_ready, is_client, is_loopback;
	unsigned port, n_members, n_unfinished, n_voters;
	char voters[VOTERS_MAX][NODE_NAME_SIZE];

	/* The remaining members belong to message_membership(). */
	bool is_running;
	uint64_t log_index; /* how recent the members are; 0 if unknown */
	unsigned n_digests, digests[DIGESTS_MAX]; /* see member_digest() */
};

/* Return a hash of a member's name. Hosts store it, so it must not change. */
unsigned member_digest(const char *name);

struct addresses {
	unsigned n;
	/* Numeric IP addresses, the preferred one first. */
	char at[ADDRESSES_MAX][ADDRESS_SIZE];
};

struct report {
	/* Identifies the host and directory, to detect two logins that lead to
	 * the same host. */
	char id[ID_SIZE];
	char error[WHY_SIZE]; /* why the host is unusable, or empty */
	/* 64, 126 or 127 if the command cannot run; otherwise 0. */
	unsigned command_status;
	char mount[PATH_MAX];
	struct addresses addresses;
	/* The batch's own node, or the node that `up` or `down` manages. */
	struct node_facts own;
	/* For a batch: this host's node of `ringfs up`, if any. */
	struct node_facts standing;
	bool lacks_room;    /* low disk space: workers are paused */
	bool was_guest;	    /* the batch was started in the cluster of `up` */
	bool is_closed;	    /* the batch's queue is closed; see plan.h */
	bool has_discarded; /* the job has replaced a batch in STATE_KEPT */
	unsigned state;	    /* enum batch_state, as the agent found it */
	unsigned conflict;  /* enum conflict */
	bool has_queue;	    /* a ring here has the queue of --resume=BATCH */
	/* With CONFLICT_QUEUE: the right values for these members of the job. */
	char queue[NODE_NAME_SIZE];
	bool keeps_queue;
	/* Another caller is connected now, or was at some time since we are. */
	bool has_other_caller, had_other_caller;
	bool is_pending; /* the stored job stays in force until FRAME_ACCEPT */
	unsigned n_old_workers; /* the workers that FRAME_ACCEPT will stop */
};

struct probe {
	unsigned n;
	struct probe_target {
		unsigned port;
		struct addresses addresses;
	} at[PROBES_MAX];
};

struct start {
	bool is_guest, is_client;
	unsigned lease_ms; /* used only by the first node of a new ring */
	char name[NODE_NAME_SIZE];
	char replaces[ID_SIZE]; /* a ring whose state is to be removed */
	/* The address to join, and the ring's secret key. Both are empty for
	 * the first node. An existing node gets no key, and uses `join` only if
	 * its port has changed. */
	char join[ADDRESS_SIZE + 8], key[KEY_FILE_SIZE];
};

/* Encodes to `out` if that is set. Otherwise decodes from `in` into a zeroed
 * struct, and sets in.bad on failure. */
struct codec {
	struct buf *out;
	struct bytes_in in;
};

void message_job(struct codec *c, struct job *job);
/* Like message_job(), with the members that are not stored. */
void message_request(struct codec *c, struct job *job);
void message_node(struct codec *c, struct node_facts *node);
/* Follows message_node(), except in the files of older releases. */
void message_membership(struct codec *c, struct node_facts *node);
void message_report(struct codec *c, struct report *r);
void message_probe(struct codec *c, struct probe *p);
void message_start(struct codec *c, struct start *s);

#endif
