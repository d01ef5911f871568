/* SPDX-License-Identifier: MIT */
#include "fs/daemon/mount/budget.h"

#include "tests/unit/check.h"

enum {
	LIMIT = 4,
	MANY = 1000,
};

/* Count the requests of one turn. Each thread always has another one. */
static unsigned count_requests(unsigned n_threads, uint64_t request_us)
{
	struct budget b = {0};

	while (budget_allows(&b, LIMIT, b.n_requests * request_us))
		budget_spend(&b, 1 + b.n_requests % n_threads);
	return b.n_requests;
}

/* Poll for 10 s, with a yield of took_us after each period_us of polling. Return the
 * thousandths of the time that were spent in yields, and in pauses. */
static void poll_beside(uint64_t period_us, uint64_t took_us, uint64_t *yielded,
			uint64_t *paused)
{
	struct polling p = {0};
	uint64_t now_us = 0, yielded_us = 0, paused_us = 0;

	while (now_us < 10000000) {
		now_us += period_us;
		budget_on_yield(&p, now_us, now_us + took_us);
		now_us += took_us;
		yielded_us += took_us;
		for (; !budget_may_poll(&p, now_us); now_us += 100)
			paused_us += 100;
	}
	*yielded = yielded_us * 1000 / now_us;
	*paused = paused_us * 1000 / now_us;
}

static void test_polling(void)
{
	uint64_t yielded, paused;

	poll_beside(100, 10, &yielded, &paused);
	check_int(paused, 0);
	poll_beside(200000, 1000, &yielded, &paused);
	check_int(paused < 20, true);
	ok("polling goes on while yields are quick, or rarely slow");

	for (uint64_t period_us = 10; period_us < 1000000; period_us *= 2) {
		poll_beside(period_us, 3000, &yielded, &paused);
		check_int(yielded <= 1000 / BUDGET_YIELD_SHARE, true);
	}
	ok("beside busy programs, polling pauses, so that yields take little "
	   "time");

	const struct budget b = {0};

	check_int(budget_allows_polling(&b, BUDGET_POLLING_TURN_US - 1), true);
	check_int(budget_allows_polling(&b, BUDGET_POLLING_TURN_US), false);
	ok("a loop iteration that polls is short");
}

int main(void)
{
	test_polling();
	check_int(count_requests(1, 0), LIMIT);
	check_int(count_requests(3, 0), LIMIT + 2);
	check_int(count_requests(MANY, 0), BUDGET_REQUESTS_MAX);
	ok("each additional thread allows one more request per loop iteration, "
	   "up to a maximum");

	check_int(count_requests(MANY, BUDGET_US / (2 * LIMIT)), 2 * LIMIT);
	check_int(count_requests(MANY, BUDGET_US), LIMIT);
	ok("slow requests do not prolong a loop iteration");
	return 0;
}
