/* SPDX-License-Identifier: MIT */
#include "fs/daemon/mount/budget.h"

#include <assert.h>

bool budget_allows(const struct budget *b, unsigned limit, uint64_t now_us)
{
	bool is_late = now_us - b->begin_us >= BUDGET_US;

	return b->n_requests < BUDGET_REQUESTS_MAX &&
	       (is_late ? b->n_requests : b->n_counted) < limit;
}

static bool has_served(const struct budget *b, uint32_t tid)
{
	for (unsigned i = 0; i < b->n_requests; i++)
		if (b->tids[i] == tid)
			return true;
	return false;
}

/* FORGET has the tid 0, and on most kernels so has RELEASE. They stand for many
 * different threads, so they do not count as repeated requests of one thread. */
void budget_spend(struct budget *b, uint32_t tid)
{
	assert(b->n_requests < BUDGET_REQUESTS_MAX);
	if (b->n_requests == 0 || (tid != 0 && has_served(b, tid)))
		b->n_counted++;
	b->tids[b->n_requests++] = tid;
}
