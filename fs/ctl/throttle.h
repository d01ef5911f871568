/* SPDX-License-Identifier: MIT */
/* Decides when the next slice of a large batch or listing may start.
 *
 * The event loop has a much higher priority than its callers, so they hardly run
 * on a processor that it keeps busy. While the machine has no processor to spare,
 * the loop therefore owes idle time in proportion to the processor time that it
 * uses, and slices wait until that debt is paid. Time spent waiting for the disk
 * or the network counts as idle, so a batch that is limited by them never waits.
 *
 * No I/O. Private to ctl/. */
#ifndef FS_CTL_THROTTLE_H
#define FS_CTL_THROTTLE_H

#include <stdint.h>

#include "gossip/base/load.h"

#define THROTTLE_POLL_MS 1

/* The longest pause. A batch must progress even if other work keeps the loop busy. */
#define THROTTLE_MAX_US 12000

/* Initialize with {0}. */
struct throttle {
	struct load_sample last;
	uint64_t resume_us; /* the end of the current pause; 0: none */
	uint64_t debt_us;
};

/* Return whether a slice may start now. If not, ask again after THROTTLE_POLL_MS:
 * the pause ends early when a processor becomes free. */
bool throttle_admit(struct throttle *t, struct load_sample now);

#endif
