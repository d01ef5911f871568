/* SPDX-License-Identifier: MIT */
#include "gossip/base/timer.h"

#include <poll.h>

#include "tests/unit/check.h"

#define BLOCKED_MS 30
#define TIMER_MS   20

static uint64_t expired_ms;

static void on_timer(uv_timer_t *timer)
{
	expired_ms = uv_now(timer->loop);
	uv_close((uv_handle_t *)timer, NULL);
}

int main(void)
{
	uv_loop_t loop;
	uv_timer_t timer;

	check(uv_loop_init(&loop) == 0, "no loop");
	uv_timer_init(&loop, &timer);
	uint64_t began_ms = uv_now(&loop);

	poll(NULL, 0, BLOCKED_MS);
	timer_start(&timer, on_timer, TIMER_MS, 0);
	uv_run(&loop, UV_RUN_DEFAULT);
	check(expired_ms >= began_ms + BLOCKED_MS + TIMER_MS, "too early");
	ok("a timer does not count a blocking call before its start");

	poll(NULL, 0, BLOCKED_MS);
	check(timer_now_ms(&loop) >= expired_ms + BLOCKED_MS, "stale");
	ok("the present time includes a blocking call");
	check(uv_loop_close(&loop) == 0, "a handle is open");
	return 0;
}
