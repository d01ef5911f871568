/* SPDX-License-Identifier: MIT */
/* Decides how many FUSE requests one turn of the loop handles.
 *
 * A turn must be short, because the cluster waits meanwhile, and a single thread can
 * always have its next request ready. But if many threads wait, short turns send their
 * changes in many small commits. So the first request of each further thread does not
 * count towards the limit, until the turn has lasted BUDGET_US.
 *
 * While callers pass a directory's lock one by one, each reply causes the next request within
 * microseconds, and to sleep in between would cost more than to wait. So a turn may poll: it
 * yields the processor and looks again. If other programs keep the processor that it yields,
 * all callers wait for them, so polling then pauses. */
#ifndef FS_DAEMON_MOUNT_BUDGET_H
#define FS_DAEMON_MOUNT_BUDGET_H

#include <stdint.h>

enum {
	BUDGET_REQUESTS_MAX = 64,
	BUDGET_US = 2000,
	/* The wait for one request. About nine of ten come within this time. */
	BUDGET_POLL_US = 15,
	/* The length of a turn that polls. A longer one delays the messages of the cluster. */
	BUDGET_POLLING_TURN_US = 150,
	BUDGET_SLOW_YIELD_US = 500, /* another program had a time slice */
	BUDGET_YIELD_SHARE = 20, /* slow yields may take one part in so many */
	BUDGET_PAUSE_MIN_US = 2000,
	BUDGET_PAUSE_MAX_US = 2000000,
};

/* Set begin_us, and zero the rest. */
struct budget {
	uint64_t begin_us;
	unsigned n_requests;
	unsigned n_counted; /* requests that count before BUDGET_US is over */
	uint32_t tids[BUDGET_REQUESTS_MAX]; /* the thread of each request */
};

/* Return whether the turn may handle another request. */
bool budget_allows(const struct budget *b, unsigned limit, uint64_t now_us);
/* Record a request that was allowed. tid is 0 if no thread is known. */
void budget_spend(struct budget *b, uint32_t tid);

/* The initial value is all zeros. */
struct polling {
	uint64_t resume_us; /* the end of the last pause */
	uint64_t pause_us;  /* its length */
};

bool budget_may_poll(const struct polling *p, uint64_t now_us);
/* Like budget_allows(), for a turn that polls. */
bool budget_allows_polling(const struct budget *b, uint64_t now_us);
/* Record that sched_yield(2) has taken from begin_us until now_us. */
void budget_on_yield(struct polling *p, uint64_t begin_us, uint64_t now_us);

#endif
