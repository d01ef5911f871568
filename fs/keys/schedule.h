/* SPDX-License-Identifier: MIT */
/* The schedule of reminders: when each key is announced again.
 *
 * After its first reminder, a key is due at intervals of 2, 4 and so on, up
 * to SCHEDULE_PERIODS_MAX periods. The rate is limited, and the key that has been
 * due for the longest time goes first, so no key starves.
 *
 * This core does no I/O and reads no clock. */
#ifndef FS_KEYS_SCHEDULE_H
#define FS_KEYS_SCHEDULE_H

#include "gossip/base/heap.h"
#include "gossip/base/index.h"

enum {
	SCHEDULE_PERIODS_MAX = 16,
	/* At most SCHEDULE_BURST reminders are sent in SCHEDULE_TICK_MS. */
	SCHEDULE_BURST = 10,
	SCHEDULE_TICK_MS = 50,
};

/* To initialize, set period_ms and zero the other members. */
struct schedule {
	uint32_t period_ms; /* 0: a key is removed at its first reminder */
	struct heap by_due;
	struct index by_id;
	uint64_t tick_end_ms;
	unsigned n_sent; /* in this tick */
};

void schedule_finish(struct schedule *s);

/* Add the key id. If it is already scheduled, the earlier time applies. */
void schedule_add(struct schedule *s, uint64_t id, uint64_t due_ms);
void schedule_remove(struct schedule *s, uint64_t id);

/* Return the earliest time at which schedule_next() succeeds, or UINT64_MAX. */
uint64_t schedule_due_ms(const struct schedule *s);

/* Set *id to a key whose reminder is due, and schedule its next one. Returns false
 * if no key is due, or the rate limit is reached. */
bool schedule_next(struct schedule *s, uint64_t now_ms, uint64_t *id);

/* Get the i-th key, in no particular order. Returns false after the last one. */
bool schedule_get(const struct schedule *s, size_t i, uint64_t *id);

#endif
