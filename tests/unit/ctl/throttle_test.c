/* SPDX-License-Identifier: MIT */
/* When the slices of a large batch must wait, in virtual time. */
#include "fs/ctl/throttle.h"
#include "tests/unit/check.h"

#define POLL_US 1000

static struct throttle throttle;
static struct load_sample now;

static void begin(bool is_overloaded)
{
	throttle = (struct throttle){0};
	now = (struct load_sample){.now_us = 1000000,
				   .is_overloaded = is_overloaded};
	check_int(throttle_admit(&throttle, now), true);
}

static void compute(uint64_t us)
{
	now.now_us += us;
	now.cpu_us += us;
}

/* Stay idle until a slice is admitted, and return how long that took. */
static uint64_t pause_us(void)
{
	uint64_t begin_us = now.now_us;

	while (!throttle_admit(&throttle, now))
		now.now_us += POLL_US;
	return now.now_us - begin_us;
}

static void test_overloaded(void)
{
	begin(true);
	for (uint64_t us = 2000; us <= 6000; us += 2000) {
		compute(us);
		check_int(pause_us(), us * 3 / 2);
	}
	ok("holes 31: on an overloaded machine, a batch pauses in proportion");
}

static void test_free_processor(void)
{
	begin(false);
	compute(5000);
	check_int(pause_us(), 0);
	now.is_overloaded = true;
	check_int(throttle_admit(&throttle, now), false);
	now.is_overloaded = false;
	check_int(pause_us(), 0);
	ok("a batch does not wait while a processor is free");
}

static void test_slow_disk(void)
{
	begin(true);
	compute(2000);
	now.now_us += 100000;
	check_int(pause_us(), 0);
	compute(2000);
	check_int(pause_us(), 3000);
	ok("waiting for a commit replaces the current pause, but no later one");
}

static void test_long_turn(void)
{
	begin(true);
	compute(10000000);
	check_int(pause_us(), THROTTLE_MAX_US);
	check_int(pause_us(), 0);
	ok("a long event loop iteration causes only one bounded pause");
}

static void test_busy_loop(void)
{
	begin(true);
	compute(1000);
	check_int(throttle_admit(&throttle, now), false);
	compute(THROTTLE_MAX_US);
	check_int(throttle_admit(&throttle, now), true);
	ok("a batch progresses even if the loop is never idle");
}

int main(void)
{
	test_overloaded();
	test_free_processor();
	test_slow_disk();
	test_long_turn();
	test_busy_loop();
	return 0;
}
