/* SPDX-License-Identifier: MIT */
/* Timers that count from the present.
 *
 * libuv reads the clock only at the start of a turn, and after it has slept. So a timer that
 * is started after a blocking call would expire early by the duration of that call.
 * tests/layers.bash keeps other files from starting libuv's timers directly.
 *
 * Thread: the loop. */
#ifndef GOSSIP_BASE_TIMER_H
#define GOSSIP_BASE_TIMER_H

#include <stdint.h>
#include <uv.h>

/* Return the present time by the loop's clock. Compute deadlines from this, and not from
 * uv_now(). */
static inline uint64_t timer_now_ms(uv_loop_t *loop)
{
	uv_update_time(loop);
	return uv_now(loop);
}

/* Call cb after ms from now, and then every repeat_ms unless that is 0. */
static inline void timer_start(uv_timer_t *timer, uv_timer_cb cb, uint64_t ms,
			       uint64_t repeat_ms)
{
	uv_update_time(timer->loop);
	uv_timer_start(timer, cb, ms, repeat_ms);
}

#endif
