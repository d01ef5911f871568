/* SPDX-License-Identifier: MIT */
/* The result of a key, and its cause. Code that needs to know whether a key has
 * succeeded must use these functions, instead of interpreting its state,
 * history or error text. ring/ring.h includes this header. All functions are
 * pure. */
#ifndef RING_RESULT_H
#define RING_RESULT_H

#include <stddef.h>

struct ring_attempt;
struct ring_key;

enum ring_result {
	RING_RESULT_PENDING,   /* it waits or runs, possibly after failures */
	RING_RESULT_SUCCEEDED, /* it is done */
	RING_RESULT_FAILED,    /* it is parked, or was closed after a failure */
	RING_RESULT_SKIPPED,   /* it was closed without an attempt */
	RING_N_RESULTS
};

/* Why a key has not succeeded so far. The numbers are stored. */
enum ring_cause {
	RING_CAUSE_NONE,
	RING_CAUSE_FAILURE, /* its worker reported a failure */
	RING_CAUSE_TIMEOUT,
	RING_CAUSE_OUT_OF_MEMORY,
	RING_CAUSE_CANNOT_RUN,	/* the program is missing or not executable */
	RING_CAUSE_LEASE_LOST,	/* a network partition, or a hung daemon */
	RING_CAUSE_STOPPED,	/* interrupted through no fault of the key */
	RING_CAUSE_WORKER_DIED, /* the highest cause that a worker can report */
	RING_CAUSE_NODE_DIED,
	RING_CAUSE_CANCELLED,
	RING_CAUSE_PARKED,     /* by a user, without a failure */
	RING_CAUSE_DEPENDENCY, /* one was cancelled, discarded or skipped */
	RING_CAUSE_INCOMPLETE, /* its submission was interrupted */
	RING_CAUSE_OVERLAP,    /* skipped while another run was under way */
	RING_CAUSE_MISSED,     /* skipped because nobody began it in time */
	RING_CAUSE_NO_SPACE,   /* it failed after its checkpoint was refused */
	RING_N_CAUSES
};

struct ring_verdict {
	enum ring_result result;
	enum ring_cause cause;
};

/* The error texts, or their beginnings, by which releases up to 1.2.0 recognize a
 * cause. They must not change. */
#define RING_ERROR_WORKER     "its worker has ended"
#define RING_ERROR_NODE	      "the node died: "
#define RING_ERROR_CANCELLED  "cancelled"
#define RING_ERROR_MEMORY     "out of memory"
#define RING_ERROR_LEASE      "its node was cut off, or its daemon hung"
#define RING_ERROR_DEPENDENCY "a dependency was "
#define RING_ERROR_INCOMPLETE "its note may be incomplete"

/* The input of ring_judge(). All pointers are borrowed. */
struct ring_evidence {
	bool is_done, is_parked;
	enum ring_cause cause; /* as recorded from feature level 5 on */
	const char *error;     /* or NULL */
	const struct ring_attempt *history; /* the oldest event first */
	size_t n_history;
};

/* Return the result of key and its cause. For a removed key, see
 * ring_key_is_discarded(). */
struct ring_verdict ring_key_verdict(const struct ring_key *key);

/* Like ring_key_verdict(), but from separate fields. */
struct ring_verdict ring_judge(const struct ring_evidence *e);

/* Was key closed, that is, made done without a success? */
bool ring_key_is_closed(const struct ring_key *key);

/* Return whether key has used up its attempts since its last success, and is
 * pending only because it was resubmitted. */
bool ring_key_is_failing(const struct ring_key *key);

/* Return whether a key with this cause may have crashed its worker or node, and
 * so interrupted other keys. */
bool ring_cause_is_crash(enum ring_cause cause);

/* A shard never ends, so its earlier failures stop counting once it has run this long. */
#define RING_SHARD_STABLE_MS 60000

/* Name a result or a cause as in ringfs-tree(5).
 * RING_CAUSE_NONE gives NULL. */
const char *ring_result_name(enum ring_result result);
const char *ring_cause_name(enum ring_cause cause);

/* Parse a name of len bytes. An unknown one, as from a later release, gives
 * RING_RESULT_FAILED or RING_CAUSE_FAILURE. An empty cause is RING_CAUSE_NONE. */
enum ring_result ring_result_parse(const char *name, size_t len);
enum ring_cause ring_cause_parse(const char *name, size_t len);

#endif
