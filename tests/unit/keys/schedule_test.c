/* SPDX-License-Identifier: MIT */
/* The schedule of reminders, in virtual time. */
#include "fs/keys/schedule.h"

#include "tests/unit/check.h"

/* The next reminder must be for want, exactly at at_ms. */
static void check_next(struct schedule *s, uint64_t at_ms, uint64_t want)
{
	uint64_t id = 0;

	check_int(schedule_due_ms(s), at_ms);
	check(!schedule_next(s, at_ms - 1, &id), "too early");
	check(schedule_next(s, at_ms, &id), "too late");
	check_int(id, want);
}

static void test_intervals(void)
{
	static const uint64_t times_s[] = {1, 3, 7, 15, 31, 47, 63};
	struct schedule s = {.period_ms = 1000};

	schedule_add(&s, 7, 1000);
	for (size_t i = 0; i < sizeof(times_s) / sizeof(*times_s); i++)
		check_next(&s, times_s[i] * 1000, 7);
	ok("reminder intervals double, up to 16 periods");

	schedule_remove(&s, 7);
	check(schedule_due_ms(&s) == UINT64_MAX, "it was removed");
	schedule_add(&s, 7, 70000);
	check_next(&s, 70000, 7);
	check_next(&s, 72000, 7);
	schedule_finish(&s);
	ok("a key that is added again restarts at the shortest reminder "
	   "interval");
}

static void test_single_reminder(void)
{
	struct schedule s = {0};

	schedule_add(&s, 1, 500);
	schedule_add(&s, 2, 900);
	schedule_add(&s, 3, 300);
	schedule_add(&s, 1, 800);
	schedule_add(&s, 2, 100);
	schedule_remove(&s, 3);
	schedule_remove(&s, 4);
	check_next(&s, 100, 2);
	check_next(&s, 500, 1);
	check(schedule_due_ms(&s) == UINT64_MAX, "nothing is left");
	ok("without a period, a key gets one reminder, at its earliest time");
}

static void test_rate_limit(void)
{
	const uint64_t n_keys = 10000;
	struct schedule s = {.period_ms = 1000};
	uint64_t n = 0;
	uint64_t id = 0;

	for (uint64_t i = 0; i < n_keys; i++)
		schedule_add(&s, i, 0);
	for (uint64_t now_ms = 0; now_ms < 150000; now_ms++)
		while (schedule_next(&s, now_ms, &id)) {
			check_int(id, n % n_keys);
			n++;
		}
	check_int(n, 3 * n_keys);
	ok("a backlog gets 200 reminders a second, each key in turn");

	for (n = 0; schedule_next(&s, 900000, &id);)
		n++;
	check_int(n, SCHEDULE_BURST);
	schedule_finish(&s);
	ok("a long pause does not enlarge the next burst of reminders");
}

int main(void)
{
	test_intervals();
	test_single_reminder();
	test_rate_limit();
	return 0;
}
