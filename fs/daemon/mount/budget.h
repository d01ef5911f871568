/* SPDX-License-Identifier: MIT */
/* Decides how many FUSE requests one turn of the loop handles.
 *
 * A turn must be short, because the cluster waits meanwhile, and a single thread can
 * always have its next request ready. But if many threads wait, short turns send their
 * changes in many small commits. So the first request of each further thread does not
 * count towards the limit, until the turn has lasted BUDGET_US. */
#ifndef FS_DAEMON_MOUNT_BUDGET_H
#define FS_DAEMON_MOUNT_BUDGET_H

#include <stdint.h>

enum {
	BUDGET_REQUESTS_MAX = 64,
	BUDGET_US = 2000,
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

#endif
