/* SPDX-License-Identifier: MIT */
#include "fs/herald/cpu.h"

#include <poll.h>

#include "gossip/base/load.h"
#include "gossip/base/util.h"

#define BOUND_MS  100
#define PERIOD_MS 100
#define YIELD_MS  20 /* of each period */

static void set(const cpu_set_t *cpus, const pid_t *tids, size_t n_tids)
{
	sched_setaffinity(0, sizeof(*cpus), cpus);
	for (size_t i = 0; i < n_tids; i++)
		sched_setaffinity(tids[i], sizeof(*cpus), cpus);
}

void herald_cpu_bind(struct herald_cpu *c, const pid_t *tids, size_t n_tids)
{
	cpu_set_t one;
	int cpu = sched_getcpu();

	if (c->together) {
		if (boot_ms() - c->since_ms >= BOUND_MS)
			herald_cpu_free(c, tids, n_tids);
		return;
	}
	if (cpu < 0 || cpu >= CPU_SETSIZE ||
	    sched_getaffinity(0, sizeof(c->before), &c->before) != 0)
		return;
	CPU_ZERO(&one);
	CPU_SET(cpu, &one);
	set(&one, tids, n_tids);
	c->together = true;
	c->since_ms = boot_ms();
}

void herald_cpu_free(struct herald_cpu *c, const pid_t *tids, size_t n_tids)
{
	if (!c->together)
		return;
	set(&c->before, tids, n_tids);
	c->together = false;
}

/* The worker and the loop are two threads on one CPU. */
void herald_cpu_yield(void)
{
	uint64_t left_ms = PERIOD_MS - boot_ms() % PERIOD_MS;

	if (left_ms <= YIELD_MS && load_count_waiting() > 1)
		poll(NULL, 0, (int)left_ms);
}
