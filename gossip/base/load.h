/* SPDX-License-Identifier: MIT */
/* Measures the use of this machine's processors. Thread: any. */
#ifndef GOSSIP_BASE_LOAD_H
#define GOSSIP_BASE_LOAD_H

#include <stdint.h>

struct load_sample {
	uint64_t now_us;
	uint64_t cpu_us; /* processor time that this thread has used so far */
	bool is_overloaded; /* more threads are runnable than can run */
};

/* Return the number of runnable threads, including the caller, minus the number of
 * processors. Returns 0 if that is negative or unknown. */
long load_count_waiting(void);

struct load_sample load_measure(void);

#endif
