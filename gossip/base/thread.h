/* SPDX-License-Identifier: MIT */
/* Joins a thread that may hang. */
#ifndef GOSSIP_BASE_THREAD_H
#define GOSSIP_BASE_THREAD_H

#include <poll.h>
#include <pthread.h>

#include "gossip/base/util.h"

/* Join thread, unless it still runs when boot_ms() reaches until_ms. Returns whether it
 * was joined. This polls, because pthread_timedjoin_np(3) follows the wall clock, and
 * ThreadSanitizer does not know pthread_clockjoin_np(3). */
static inline bool thread_join_until(pthread_t thread, uint64_t until_ms)
{
	while (pthread_tryjoin_np(thread, NULL) != 0) {
		if (boot_ms() >= until_ms)
			return false;
		poll(NULL, 0, 1);
	}
	return true;
}

#endif
