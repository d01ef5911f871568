/* SPDX-License-Identifier: MIT */
/* Messages between the caller and its agent on a host, framed by frames.h. Both
 * ends run the same release, so the format may change between releases. The
 * exceptions are struct job and struct node_facts, which hosts also store.
 *
 * Each message_*() function both encodes and decodes one message. Pure. */
#ifndef FS_BATCH_HOSTS_MESSAGE_H
#define FS_BATCH_HOSTS_MESSAGE_H

#include <limits.h>

#include "gossip/base/buf.h"
#include "gossip/base/text.h"

#define ID_SIZE	       33
#define NODE_NAME_SIZE 256
#define WHY_SIZE       1024
#define KEY_FILE_SIZE  2048
#define ADDRESS_SIZE   64
#define ADDRESSES_MAX  8
#define PROBES_MAX     16 /* hosts that a new one tries to reach */
#define VOTERS_MAX     8
#define WORK_ROOM_MIB  64 /* free space needed to store output */
#define COUNT_UNKNOWN  UINT_MAX
#define VIEW_BYTES     17 /* all zero: no reader has sent one */

enum frame {
	/* To the agent. */
	FRAME_JOB,   /* struct job, caller ID 8, login; the first frame */
	FRAME_PING,  /* each second */
	FRAME_PROBE, /* struct probe */
	FRAME_START, /* struct start */
	FRAME_WORK,
	FRAME_READ,   /* READ_* u8 | VIEW | a bit for each delivered item */
	FRAME_ITEMS,  /* NUL-terminated items; empty at end of input */
	FRAME_REOPEN, /* the queue, which an earlier FRAME_END has closed */
	FRAME_STOP,   /* the commands; it precedes END_PAUSE */
	FRAME_END,    /* enum ending u8 | closes_queue u8 | leaves_note u8 */
	/* From the agent. */
	FRAME_REPORT, /* struct report; each second, and before STARTED */
	FRAME_PROBED, /* struct probe, with the address that was reached first */
	FRAME_STARTED,
	FRAME_STOPPED,
	FRAME_ENDED,
	FRAME_FAILED,  /* why, as text */
	FRAME_MORE,    /* the reader has taken all ITEMS so far */
	FRAME_MESSAGE, /* the reader's standard error */
	FRAME_EXITED,  /* the reader's exit status u8 */
	/* From the reader, through the agent. */
	/* is_running u8 | began_us u64 | ended_us u64; see reuse/rule.h */
	FRAME_VIEW,
	FRAME_REVIEWED, /* it waits for the closed queue to be reopened */
	FRAME_ADMITTED,
	FRAME_OUTPUT,	 /* enum part u8 | bytes */
	FRAME_DELIVERED, /* item u32 | has_failed u8: it ends the item's OUTPUT */
	FRAME_COMPLETE, /* all are delivered; enum ending u8 for other keys */
	/* From the agent. */
	FRAME_WARNING, /* for the user, as text */
	/* To and from the reader; see fs/batch/run/flow.h. */
	/* its results so far u32 | enum flow_demand u8 |
	 * its finished pulls u32 | the bytes of the last one u64 */
	FRAME_RECEIVED,
	FRAME_NOTICE, /* for the user, as text */
	/* A pull; see fs/batch/run/delivery.h. */
	FRAME_LOCATED, /* from the reader: node name as a chunk | location */
	FRAME_PULL,    /* to that node's agent: serial u32 | location */
	FRAME_PULLED,  /* from it: serial u32 | bytes, or none at the end */
};

#define READ_RESUMED 1 /* the caller has results from an earlier reader */
#define READ_FRESH   2 /* act as if --fresh had been given */
#define READ_STOPPED 4 /* the last run was stopped, as by ^C */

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

/* See state.h. */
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
	CONFLICT_IN_USE, /* another caller runs it with different settings */
	/* It has the batch under a legacy name; see run/caller.c. */
	CONFLICT_LEGACY_DIR,
	CONFLICT_LEGACY_QUEUE,
};

/* A list of strings, each of any bytes. */
struct strings {
	struct text *at; /* NUL-terminated; len excludes the NUL */
	size_t n, cap;
};

void strings_add(struct strings *s, const void *bytes, size_t n);
void strings_finish(struct strings *s);

#define FILE_HEAD_BYTES 13 /* is_executable u8 | mtime: s u64 | ns u32 */

struct job {
	unsigned goal;
	unsigned port;	    /* the first port that a new node tries */
	bool is_port_given; /* by the user */
	bool is_loopback;   /* this machine is the only host */

	/* The remaining members apply only to a batch. */
	unsigned n_jobs;  /* on this host; 0: as the arguments say */
	unsigned n_hosts; /* matters only while a worker starts */
	bool keeps_queue; /* the user named the queue */
	char queue[NODE_NAME_SIZE], dir[PATH_MAX];
	struct strings arguments; /* of `map` */
	struct strings variables; /* NAME=VALUE */
	struct strings paths;	  /* of the base files, relative to dir */
	struct strings contents;  /* of each: a head, then its bytes */
	char command[ID_SIZE],
		slots[ID_SIZE]; /* digests; empty in a legacy job */
	char legacy_dir_id
		[ID_SIZE];	/* the batch's name without its variables */
	bool queue_names_files; /* queue ends in a digest of the base files */
	bool retries_failed;
};

void job_finish(struct job *job);

/* Why a batch's run in some ring is obsolete, although hosts still have it. */
enum tombstone {
	TOMBSTONE_NONE,
	TOMBSTONE_DISCARDED, /* --fresh has started over in another ring */
	TOMBSTONE_DELIVERED, /* all its results were printed */
};

/* Describes a node. For a stopped node, the members and key counts are those
 * that were last recorded. */
struct node_facts {
	char ring[ID_SIZE]; /* empty: there is no state, or a damaged one */
	char name[NODE_NAME_SIZE], key[KEY_FILE_SIZE];
	bool has_state, is_ready, is_client, is_loopback;
	unsigned port, n_members, n_unfinished, n_voters;
	char voters[VOTERS_MAX][NODE_NAME_SIZE];
	enum tombstone tombstone; /* not sent: the caller looks it up */
};

struct addresses {
	unsigned n;
	char at[ADDRESSES_MAX][ADDRESS_SIZE]; /* numeric; the best first */
};

struct report {
	char id[ID_SIZE];    /* equal if two logins share a work directory */
	char flaw[WHY_SIZE]; /* why it cannot take part; or empty */
	unsigned command_status; /* 64, 126 or 127 if it cannot run; else 0 */
	char mount[PATH_MAX];
	struct addresses addresses;
	struct node_facts own;	    /* of the batch, or of `up` and `down` */
	struct node_facts standing; /* for a batch: the node of `up` */
	bool lacks_room;	    /* low disk space: workers are paused */
	bool was_guest;	   /* the batch was started in the cluster of `up` */
	bool was_reader;   /* when the batch last ran on this host */
	bool is_closed;	   /* the batch's queue; see plan.h */
	unsigned state;	   /* enum batch_state, as the agent found it */
	unsigned conflict; /* enum conflict */
	char discarded[ID_SIZE]; /* a ring that --fresh has replaced here */
	struct node_facts
		former; /* of a kept run that this agent has deleted */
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
	bool notes_discard; /* --fresh gives it up, but absent hosts have it */
	/* Both are empty for the first node. An existing node gets no key, and
	 * uses join only if its port has changed. */
	char join[ADDRESS_SIZE + 8], key[KEY_FILE_SIZE];
};

/* Encodes to `out` if that is set. Otherwise decodes from `in` into a zeroed
 * struct, and sets in.bad on failure. */
struct codec {
	struct buf *out;
	struct bytes_in in;
};

void message_job(struct codec *c, struct job *job);
void message_node(struct codec *c, struct node_facts *node);
void message_report(struct codec *c, struct report *r);
void message_probe(struct codec *c, struct probe *p);
void message_start(struct codec *c, struct start *s);

#endif
