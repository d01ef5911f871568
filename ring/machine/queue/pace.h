/* SPDX-License-Identifier: MIT */
/* The rate limit of a queue or group.
 *
 * It uses the generic cell rate algorithm (ITU-T I.371): each take advances
 * busy_us, in state machine time, by one interval. High rates allow a small
 * burst, because takes happen only when an entry is applied. The interval is
 * lengthened to compensate, so no period exceeds the rate. */
#ifndef RING_MACHINE_QUEUE_PACE_H
#define RING_MACHINE_QUEUE_PACE_H

#include "gossip/base/util.h"
#include "ring/machine/machine_impl.h"

#define PACE_BURST_MS 20 /* commit delay that a burst can make up for */

struct pace {
	uint64_t interval_us, burst_us; /* 0: there is no rate */
};

static inline struct pace pace_of(const struct queue *q, enum ring_policy p)
{
	uint64_t n = ring_pair_first(q->pub.policy[p]);
	uint64_t ms = ring_pair_second(q->pub.policy[p]);

	if (n == 0 || ms == 0)
		return (struct pace){0};
	uint64_t burst = least(n * PACE_BURST_MS / ms, n / 10);
	uint64_t interval_us = (ms * 1000 + n - burst - 1) / (n - burst);

	return (struct pace){interval_us, burst * interval_us};
}

/* Return the earliest state machine time at which the next key may start. */
static inline uint64_t pace_opens_ms(struct pace p, uint64_t busy_us)
{
	return busy_us > p.burst_us ? (busy_us - p.burst_us + 999) / 1000 : 0;
}

/* Return the new value of busy_us after a key starts at now_ms. */
static inline uint64_t pace_take(struct pace p, uint64_t busy_us,
				 uint64_t now_ms)
{
	if (p.interval_us == 0)
		return busy_us;
	return (busy_us > now_ms * 1000 ? busy_us : now_ms * 1000) +
	       p.interval_us;
}

/* Cap busy_us after a rate change, so that the next take waits no longer than
 * the new rate requires. */
static inline uint64_t pace_clamp(struct pace p, uint64_t busy_us,
				  uint64_t now_ms)
{
	return least(busy_us, now_ms * 1000 + p.interval_us + p.burst_us);
}

#endif
