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

int main(void)
{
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
