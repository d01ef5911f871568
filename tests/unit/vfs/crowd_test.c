/* SPDX-License-Identifier: MIT */
/* When a batch of changes is sent. */
#include "fs/vfs/crowd.h"

#include "tests/unit/check.h"

enum {
	COMMIT_US = 3000,
	FEW = 8,
};

static struct crowd crowd;
static uint64_t now_us;

static void begin(void)
{
	crowd = (struct crowd){0};
	now_us = 1000000;
}

/* The threads from first on make one change each, and come back after pause_us. Return the
 * size of the first batch, or 0 if that is left to its timer. */
static unsigned run_round(pid_t first, pid_t n_threads, uint64_t commit_us,
			  uint64_t pause_us)
{
	unsigned n_first = 0;

	for (pid_t tid = first; tid < first + n_threads; tid++) {
		crowd_on_join(&crowd, tid, now_us);
		crowd.n_retries++;
		uint8_t delay_ms = crowd_on_submit(&crowd, tid, now_us);

		check_int(delay_ms <= CROWD_CORK_MAX_MS, true);
		if (delay_ms == 0 && n_first == 0)
			n_first = crowd.n_retries;
	}
	now_us += commit_us;
	for (pid_t tid = first; tid < first + n_threads; tid++) {
		crowd_on_result(&crowd, tid, now_us);
		crowd_on_leave(&crowd, tid, now_us);
	}
	crowd.n_retries = 0;
	crowd.n_corked = 0;
	now_us += pause_us;
	return n_first;
}

static unsigned settle(pid_t n_threads, uint64_t commit_us, uint64_t pause_us)
{
	begin();
	for (int i = 0; i < 100; i++)
		run_round(1, n_threads, commit_us, pause_us);
	return run_round(1, n_threads, commit_us, pause_us);
}

static void test_prompt_threads(void)
{
	check_int(settle(FEW, COMMIT_US, 100), FEW);
	check_int(settle(FEW, 100000, 100), FEW);
	ok("threads that come straight back share one commit");

	settle(FEW, COMMIT_US, 100);
	check_int(run_round(1, FEW - 1, COMMIT_US, 100), 0);
	for (int i = 0; i < 3; i++)
		run_round(1, FEW - 1, COMMIT_US, 100);
	check_int(run_round(1, FEW - 1, COMMIT_US, 100), FEW - 1);
	ok("one that stays away is awaited only for a few commits");
}

static void test_others(void)
{
	check_int(settle(1, COMMIT_US, 100), 1);
	check_int(settle(FEW, COMMIT_US, (uint64_t)2 * COMMIT_US), 1);
	check_int(settle(FEW, 100, 100), 1);
	ok("nothing waits for one thread, for threads that pause, or "
	   "for longer than a commit takes");

	begin();
	for (pid_t i = 0; i < 100; i++)
		check_int(run_round(1 + i * FEW, FEW, COMMIT_US, 100), 1);
	ok("nothing waits for the commands of shell loops");
}

static void test_many(void)
{
	begin();
	crowd.n_retries = 64;
	for (pid_t tid = 1; tid < 32; tid++)
		check_int(crowd_on_submit(&crowd, tid, now_us),
			  CROWD_CORK_MAX_MS);
	check_int(crowd_on_submit(&crowd, 32, now_us), 0);
	ok("of many callers, each half shares a commit");
}

int main(void)
{
	test_prompt_threads();
	test_others();
	test_many();
	return 0;
}
