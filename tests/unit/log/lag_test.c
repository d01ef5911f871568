/* SPDX-License-Identifier: MIT */
/* When a node counts as unable to follow the log. */
#include "ring/log/lag.h"
#include "tests/unit/check.h"

static struct lag lag;
static struct lag_view view;
static uint64_t now_ms = 1000000;

static void begin(uint64_t committed)
{
	lag = (struct lag){0};
	view = (struct lag_view){.committed = committed};
	lag_update(&lag, &view, now_ms);
}

static bool is_stalled_after(unsigned seconds)
{
	while (seconds-- > 0) {
		now_ms += 1000;
		lag_update(&lag, &view, now_ms);
	}
	return lag.is_stalled;
}

static void test_hang(void)
{
	begin(0);
	check_int(is_stalled_after(60), false);
	view.committed = 5;
	check_int(is_stalled_after(19), false);
	check_int(is_stalled_after(1), true);
	view.applied = 5;
	check_int(is_stalled_after(1), true);
	view.stored = 1;
	check_int(is_stalled_after(1), false);
	ok("holes 37: a stall begins after 20 s, and ends with a stored entry");
}

static void test_slow(void)
{
	begin(100);
	for (int i = 0; i < 3; i++) {
		view.applied = ++view.stored;
		check_int(is_stalled_after(19), false);
		view.n_snapshot_steps++;
		check_int(is_stalled_after(19), false);
	}
	ok("slow progress with the log or a snapshot is not a stall");
}

static void test_unstored(void)
{
	begin(5);
	view.applied = 5;
	check_int(is_stalled_after(60), false);
	view.committed++;
	check_int(is_stalled_after(3), false);
	check_int(is_stalled_after(1), true);
	ok("a hung disk is tolerated while all entries are applied");
}

static void test_full(void)
{
	begin(0);
	view.is_full = true;
	check_int(is_stalled_after(19), false);
	check_int(is_stalled_after(1), true);
	view.is_full = false;
	check_int(is_stalled_after(1), false);
	ok("a full log is a stall even if no entry is missing");
}

static void test_election(void)
{
	begin(5);
	view.is_candidate = true;
	check_int(is_stalled_after(60), false);
	view.is_candidate = false;
	check_int(is_stalled_after(19), false);
	check_int(is_stalled_after(1), true);
	view.is_candidate = true;
	check_int(is_stalled_after(60), true);
	ok("an election neither begins a stall nor ends one");
}

int main(void)
{
	test_hang();
	test_slow();
	test_unstored();
	test_full();
	test_election();
	return 0;
}
