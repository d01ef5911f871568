/* SPDX-License-Identifier: MIT */
/* Measures the use of this machine's processors. Thread: any. */
#ifndef GOSSIP_BASE_LOAD_H
#define GOSSIP_BASE_LOAD_H

#include <stdbool.h>
#include <stdint.h>

struct load_sample {
	uint64_t now_us;
	uint64_t cpu_us; /* processor time that this thread has used so far */
	bool is_overloaded; /* more threads are runnable than can run */
};

/* Count the runnable threads, including the caller, that exceed the number of
 * processors. 0 if there are none, or if that is not known. */
long load_count_waiting(void);

struct load_sample load_measure(void);

#endif
