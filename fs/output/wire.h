/* SPDX-License-Identifier: MIT */
/* The messages about the output of commands: what a worker stores, what a
 * reader asks for, and the answers. Workers and readers exchange them with
 * their daemon through output/.ctl, and daemons with each other.
 *
 * Each attempt of a key has two streams. A position counts all bytes that the
 * command wrote to its stream, also those that were dropped. So a reader sees
 * each gap, and an output is whole only if its end was stored, too. Pure. */
#ifndef FS_OUTPUT_WIRE_H
#define FS_OUTPUT_WIRE_H

#include "gossip/base/buf.h"
#include "gossip/base/text.h"
#include "ring/ring.h"

/* A write to this file consists of an enum output_verb and its records. A read
 * returns the answers to the last queries. Before the first query, it returns
 * the size of a stream's head (see below), as a little-endian u64. */
#define OUTPUT_CTL_NAME ".ctl"
#define OUTPUT_CTL	"output/" OUTPUT_CTL_NAME

enum output_verb {
	/* Appends. After an error, none was accepted:
	 * EAGAIN   the daemon is busy; try again soon
	 * EBUSY    the same, but a batch needs the output, so do not drop it
	 * ENOBUFS  one of them must wait for space (pins.h)
	 * EFBIG    one of them has OUTPUT_CAN_WAIT, but is past the head of a
	 *          stream that no batch needs */
	OUTPUT_STORE = 1,
	OUTPUT_QUERY,
	/* A queue's name. Succeeds if its batch may start more commands here.
	 * ENOBUFS  too much of its output has not been received
	 * ENOSPC   the disk is nearly full
	 * EBUSY    not known yet; ask again
	 * ENOENT   the queue has no batch, and therefore never pauses */
	OUTPUT_MAY_START,
};

/* Only the head and the tail of a long stream are kept, unless it is a pinned
 * standard output. The head's size is a fraction of the node's limit. */
#define OUTPUT_HEAD_SHARE 16
#define OUTPUT_TAIL_BYTES (1u << 20)
/* The maximum data size of one answer. */
#define OUTPUT_PIECE_BYTES (64u << 10)
#define OUTPUT_QUERIES_MAX 128 /* in one write */
/* The maximum size of all answers to one write. */
#define OUTPUT_READ_BYTES (512u << 10)
/* The maximum data size of one append. */
#define OUTPUT_APPEND_BYTES (512u << 10)

enum output_stream {
	OUTPUT_STDOUT,
	OUTPUT_STDERR,
	OUTPUT_N_STREAMS
};

/* These numbers are part of the protocol, so add new ones at the end. */
enum output_state {
	OUTPUT_WHOLE,	/* the command has ended, and this is all it wrote */
	OUTPUT_RUNNING, /* more may come */
	OUTPUT_CUT,	/* it was over the limit, and lacks its middle */
	OUTPUT_PARTIAL, /* parts were lost, or the end may have been */
	/* Answers with the following states contain no bytes. */
	OUTPUT_NO_KEY,
	OUTPUT_NO_ATTEMPT, /* not begun, or no longer in the history */
	OUTPUT_NOT_STORED, /* never kept, dropped as the oldest, or lost */
	OUTPUT_NODE_DOWN,
	OUTPUT_UNREADABLE, /* the node or its disk fails, or does not answer */
	OUTPUT_N_STATES
};

/* One attempt of a key. */
struct output_name {
	uint64_t id;
	/* The key's claim time, set by the daemon. It distinguishes keys whose id was
	 * reused after recover-quorum. */
	uint64_t claimed_us;
	uint32_t attempt;
};

enum output_append_flag {
	OUTPUT_FIRST = 1, /* discard what is stored under this name */
	OUTPUT_LAST = 2,  /* the command has ended, and sizes are final */
	/* The worker sends all of stdout, and waits if it is told to. */
	OUTPUT_CAN_WAIT = 4,
	OUTPUT_SUCCEEDED = 8, /* with OUTPUT_LAST: the exit status was 0 */
	OUTPUT_WORKER_FLAGS = 15,
	/* The daemon sets the others, for its store. */
	OUTPUT_PIN = 16,
	OUTPUT_UNPIN = 32,     /* ignores all fields but the name */
	OUTPUT_TOO_LARGE = 64, /* the end of stdout was dropped */
};

/* Appends zero or more bytes to one stream of an attempt. */
struct output_append {
	struct output_name name;
	/* The previous attempt number of a command that has outlived a restart of the
	 * daemon, or 0. The output stored under that number moves to name.attempt. */
	uint32_t former;
	uint32_t payer; /* set by the daemon: see gossip/base/share.h */
	uint8_t flags, stream;
	/* Bytes sent or dropped per stream, including this append. */
	uint64_t sizes[OUTPUT_N_STREAMS];
	const void *bytes; /* borrowed */
	uint32_t len;
};

/* With a query, `map` can release the pin of an attempt that has ended. */
enum output_receipt {
	OUTPUT_NO_RECEIPT,
	OUTPUT_RECEIVED,
	OUTPUT_UNWANTED, /* release it only if its queue is paused */
};

/* The backpressure that a node applies to a key's queue; see pins.h. */
enum output_pressure {
	OUTPUT_FLOWING,
	OUTPUT_PAUSED,	/* no new command starts */
	OUTPUT_BLOCKED, /* this key's command is waiting for space, too */
	/* Only with is_too_large: unread results of other queues use space. */
	OUTPUT_CROWDED,
};

struct output_query {
	/* If name.id is 0, the key is looked up by the strings `queue` and `key`.
	 * Attempt 0 means the latest. */
	struct output_name name;
	char queue[RING_NAME_MAX + 1], key[RING_NAME_MAX + 1];
	uint8_t stream;
	uint64_t at;
	uint32_t max_len; /* set by the daemon */
	uint8_t receipt;  /* enum output_receipt */
	/* The daemons set pressure (enum output_pressure) and node. The store
	 * copies both into its answer. */
	uint8_t pressure;
	char node[RING_NAME_MAX + 1];
	/* If the data is in a plain file, answer with its location (bulk.h)
	 * instead. */
	bool wants_location;
	/* Answer OUTPUT_NOT_STORED unless only the store of this node has the stream. */
	bool is_only_here;
	bool is_crowded; /* set by the daemon: see pins_is_crowded() */
};

struct output_answer {
	/* The state at the end of the stream, if the reader saw no gap. */
	enum output_state state;
	bool is_over_limit;
	bool has_read_error; /* the node replied, but its store failed */
	bool lacks_room; /* the node's disk is too full to store output now */
	bool is_pinned, is_too_large;
	bool is_location; /* `bytes` is a location (bulk.h), not output */
	uint8_t pressure; /* enum output_pressure */
	struct output_name name;
	char node[RING_NAME_MAX + 1]; /* where the attempt ran */
	uint64_t size;		      /* of the stream, so far */
	uint64_t at;		      /* offset of `bytes`, after any gap */
	const void *bytes;	      /* borrowed */
	uint32_t len;
};

/* The size of an answer without its bytes, at most. */
#define OUTPUT_ANSWER_BYTES (47 + RING_NAME_MAX)

/* The output_get_*() functions return false at the end of the input, or for a
 * malformed record, which also sets in->bad. */
void output_put_append(struct buf *out, const struct output_append *a);
bool output_get_append(struct bytes_in *in, struct output_append *a);
void output_put_query(struct buf *out, const struct output_query *q);
bool output_get_query(struct bytes_in *in, struct output_query *q);
void output_put_answer(struct buf *out, const struct output_answer *a);
bool output_get_answer(struct bytes_in *in, struct output_answer *a);

/* Write all of an answer except its a->len bytes, which must follow. */
void output_put_answer_head(struct buf *out, const struct output_answer *a);

/* A reader's position in a stream. Start from {0}, and fill in the query. */
struct output_cursor {
	struct output_query query; /* for the next bytes */
	bool has_gap;
	bool is_at_end;		 /* for now, if state is OUTPUT_RUNNING */
	enum output_state state; /* final if is_at_end */
};

/* Advance c past the answer a, and append its bytes to out. A gap is replaced
 * by a line that gives the number of missing bytes. */
void output_advance(struct output_cursor *c, const struct output_answer *a,
		    struct text *out);

#endif
