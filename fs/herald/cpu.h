/* SPDX-License-Identifier: MIT */
/* Runs the loop and a worker of the herald on the same CPU during a burst of
 * announcements.
 *
 * These two threads take turns: each request of one waits for the other. On two
 * CPUs every turn includes waking up the other CPU, which in a virtual machine
 * is most of the cost: 20,000 records took 3.1 s apart and 1.3 s together
 * (measured, 2 CPUs). The scheduler cannot know this, since it sees two threads
 * that mostly sleep. So both are bound to the loop's CPU for the duration of a
 * burst, and released when everything is announced. They are also released for a
 * moment ten times a second, so that they can leave a CPU that others need.
 *
 * Thread: the loop, unless a function says otherwise. If the kernel refuses,
 * announcements are just slower. */
#ifndef FS_HERALD_CPU_H
#define FS_HERALD_CPU_H

#include <sched.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

struct herald_cpu {
	bool together;
	uint64_t since_ms;
	cpu_set_t before; /* affinity of the loop, and so of the workers */
};

/* Bind the calling thread and the threads tids to one CPU. Call this all the time
 * during a burst. */
void herald_cpu_bind(struct herald_cpu *c, const pid_t *tids, size_t n_tids);
/* Undo herald_cpu_bind(). */
void herald_cpu_free(struct herald_cpu *c, const pid_t *tids, size_t n_tids);

/* For a worker of the child, in a burst. It and the loop have a high priority, and
 * would keep commands off their CPU for seconds. So if other threads wait for a CPU,
 * sleep through the last fifth of each 100 ms. That is the same time for all workers
 * of the machine. */
void herald_cpu_yield(void);

#endif
