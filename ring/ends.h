/* SPDX-License-Identifier: MIT */
/* Reports each key that ends, in the order of the log, while its entry is applied. A key
 * ends when it becomes done, or is removed in any other state. A restart applies entries
 * again, and a snapshot skips some, so the ring also reports its position in the log.
 * Thread: the loop. */
#ifndef RING_ENDS_H
#define RING_ENDS_H

#include "ring/queues.h"

/* The numbers are stored. */
enum ring_end_kind {
	RING_END_DONE,
	RING_END_FINISHED,  /* removed as a success */
	RING_END_DISCARDED, /* see ring_key_is_discarded() */
	RING_N_END_KINDS
};

/* The strings are borrowed, and empty where there is no value. */
struct ring_end {
	uint64_t index; /* of the log entry */
	/* A restored cluster can reuse a queue's id, but not with the same creation
	 * time. That time is 0 for the top level. */
	uint32_t queue;
	uint64_t queue_made_us;
	bool is_in_batch_queue; /* see RING_MARK_OWN; not stored */
	enum ring_end_kind kind;
	struct ring_verdict verdict;
	uint32_t n_attempts; /* since the key's previous end or resubmission */
	/* The UID plus 1 of the user who has closed the key by hand, that is by force, while
	 * no attempt was running, or in place of the worker of an item of `map`; or 0. */
	uint32_t closer;
	uint64_t claimed_us, ended_us;
	uint64_t began_us; /* of the last attempt, or 0 */
	/* When the last attempt failed, if that decided the result; or 0. The key may have
	 * ended much later. */
	uint64_t failed_us;
	const char *name, *item, *group, *node, *error;
};

enum ring_step {
	RING_STEP_LOADED,  /* the state after this entry was loaded whole */
	RING_STEP_BEGUN,   /* the next entry is being applied */
	RING_STEP_SETTLED, /* no more keys will end in this entry */
};

/* An entry's index and times tell it from the entries of other logs. */
struct ring_position {
	uint64_t index, log_ms; /* both 0 for an empty state */
	uint64_t wall_us; /* the leader's clock; 0 with RING_STEP_LOADED */
};

/* The callbacks must not call the ring. Either both are NULL, or neither. */
struct ring_end_listener {
	void (*on_step)(void *data, enum ring_step step,
			struct ring_position at);
	void (*on_end)(void *data, const struct ring_end *end);
	void *data;
};

static inline uint64_t ring_end_queue_made_us(const struct ring_queue *q)
{
	return q->id != RING_TOP ? q->made_us : 0;
}

/* Describe key, which is done, as an end. For a key that waits after a failure, or is
 * parked, describe that failure, and leave out->kind unset. out->index is 0. The strings
 * are valid as long as key is, and until the next end is described. */
void ring_describe_end(const struct ring *r, const struct ring_key *key,
		       struct ring_end *out);

/* Return whether queue has a key with this name that has not ended, even if this node
 * does not show it. */
bool ring_has_unended_key(const struct ring *r, uint32_t queue,
			  const char *name);

#endif
