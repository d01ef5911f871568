/* SPDX-License-Identifier: MIT */
#include "fs/status/rates.h"

#include "tests/unit/check.h"

static struct rates all;
static uint64_t now_ms = 1234, total = 5000;

static void work(unsigned seconds, unsigned per_second)
{
	for (unsigned i = 0; i < seconds * per_second; i++) {
		now_ms += 1000 / per_second;
		rates_note(&all, 7, ++total, now_ms);
	}
}

static void check_rate(double low, double high)
{
	double rate = rates_get(&all, 7, now_ms);

	check(rate >= low && rate <= high, "%f is not in %f to %f", rate, low,
	      high);
}

int main(void)
{
	check_rate(0, 0);
	rates_note(&all, 7, total, now_ms);
	check_rate(0, 0);
	ok("successes from before the daemon started do not count");

	now_ms += 30000;
	work(3, 100);
	check_rate(99, 101);
	work(200, 100);
	check_rate(99, 101);
	check(rates_get(&all, 8, now_ms) == 0, "another queue has no rate");
	ok("the rate is right soon after the work began, and stays so");

	work(60, 10);
	check_rate(9.9, 10.1);
	now_ms += 30000;
	check_rate(4, 5.5);
	now_ms += 30000;
	check_rate(0, 0);
	now_ms += 3600000;
	work(10, 2);
	check_rate(1.9, 2.2);
	ok("the rate ignores successes that are older than a minute");

	rates_forget(&all, 7);
	check_rate(0, 0);
	rates_note(&all, 9, 0, now_ms);
	rates_finish(&all);
	ok("a queue that was removed is forgotten");
	return 0;
}
