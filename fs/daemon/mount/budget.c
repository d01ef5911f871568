/* SPDX-License-Identifier: MIT */
#include "fs/daemon/mount/budget.h"

#include <assert.h>

#include "gossip/base/util.h"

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

bool budget_may_poll(const struct polling *p, uint64_t now_us)
{
	return now_us >= p->resume_us;
}

bool budget_allows_polling(const struct budget *b, uint64_t now_us)
{
	return b->n_requests < BUDGET_REQUESTS_MAX &&
	       now_us - b->begin_us < BUDGET_POLLING_TURN_US;
}

/* The pause grows while slow yields take too much of the time between two pauses. */
void budget_on_yield(struct polling *p, uint64_t begin_us, uint64_t now_us)
{
	uint64_t took_us = now_us - begin_us;

	if (took_us < BUDGET_SLOW_YIELD_US)
		return;
	bool is_costly = begin_us < p->resume_us + BUDGET_YIELD_SHARE * took_us;

	p->pause_us = is_costly ? least(4 * p->pause_us, BUDGET_PAUSE_MAX_US)
				: p->pause_us / 2;
	p->pause_us = most(p->pause_us, BUDGET_PAUSE_MIN_US);
	p->resume_us = now_us + p->pause_us;
}
