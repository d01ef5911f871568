/* SPDX-License-Identifier: MIT */
/* Finds the keys that are older than the policy `max_age`.
 *
 * No list of the ring is ordered by age, so all unfinished keys of the queues with that
 * policy are scanned, a slice in each turn of the loop. Reports read the result of the
 * last complete scan. No I/O, and no clock. */
#ifndef FS_STATUS_OVERDUE_H
#define FS_STATUS_OVERDUE_H

#include "ring/queues.h"

#define OVERDUE_NAMED 10

/* The oldest key of a queue. The names are copies, because the key may be finished
 * while the backlog behind it is still overdue. */
struct overdue_key {
	uint64_t id, age_s;
	bool is_private;
	char item[RING_ITEM_MAX + 1];  /* see ring_key_item() */
	char queue[RING_NAME_MAX + 1]; /* empty for the top level */
};

struct overdue_keys {
	struct overdue_key at[OVERDUE_NAMED]; /* n may be larger */
	size_t n;
};

/* Start from {0}. */
struct overdue {
	struct overdue_keys result;
	uint64_t due_ms; /* time of the next step */
	bool is_unused;	 /* no queue has the policy */

	/* The scan that is under way. */
	struct overdue_scan {
		struct overdue_keys found;
		size_t n_examined;
		uint32_t queue;
		size_t n_left; /* keys left in that queue; 0: not begun */
		/* Time from which the age of `oldest` counts; 0: no key
		 * yet. */
		uint64_t oldest_us;
		struct overdue_key oldest;
	} scan;
};

/* Scan some keys if that is due. now_us is the wall clock. Returns when the next call is
 * due, or UINT64_MAX. */
uint64_t overdue_step(struct overdue *o, const struct ring *r, uint64_t now_ms,
		      uint64_t now_us);

/* Call this when a policy may have changed. */
static inline void overdue_on_policy(struct overdue *o)
{
	o->is_unused = false;
}

#endif
