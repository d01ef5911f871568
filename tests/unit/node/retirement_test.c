/* SPDX-License-Identifier: MIT */
/* When an absent member retires: each rule, and each fact that prevents it. */
#include "ring/node/retirement.h"

#include "tests/unit/check.h"

static const struct retirement_facts dead = {.state = MEMBER_DEAD,
					     .n_voters = 3,
					     .n_up = 3,
					     .n_expected = 3,
					     .are_voters_working = true};

/* Check the verdict on base with one fact changed. */
#define check_with(base, fact, value, want)                                    \
	do {                                                                   \
		struct retirement_facts f_ = (base);                           \
		f_.fact = (value);                                             \
		check_int(retirement_decide(&f_), want);                       \
	} while (0)

static void check_needed(const struct retirement_facts *f)
{
	check_with(*f, state, MEMBER_ALIVE, RING_NOT_RETIRED);
	check_with(*f, is_up, true, RING_NOT_RETIRED);
	check_with(*f, is_voter, true, RING_NOT_RETIRED);
}

static void test_stopped(void)
{
	struct retirement_facts f = dead;

	f.has_stopped = true;
	check_with(f, state, MEMBER_SUSPECT, RING_RETIRED_STOPPED);
	check_with(f, are_voters_working, false, RING_RETIRED_STOPPED);
	check_needed(&f);
	ok("a member that has stopped cleanly retires at once");
}

static void test_replaced(void)
{
	struct retirement_facts f = dead;

	check_with(f, absent_ms, UINT64_MAX, RING_NOT_RETIRED);
	f.has_lost_name = true;
	check_with(f, are_voters_working, false, RING_RETIRED_REPLACED);
	check_with(f, previous, RING_RETIRED_TIMEOUT, RING_RETIRED_REPLACED);
	check_with(f, state, MEMBER_LEFT, RING_RETIRED_REPLACED);
	check_with(f, state, MEMBER_SUSPECT, RING_NOT_RETIRED);
	check_with(f, has_keys, true, RING_NOT_RETIRED);
	check_needed(&f);
	ok("holes 43: a dead member retires when it has lost its name");
}

static void test_timeout(void)
{
	struct retirement_facts f = dead;

	f.is_elastic = true;
	f.absent_ms = 60000;
	check_int(retirement_decide(&f), RING_RETIRED_TIMEOUT);
	check_with(f, absent_ms, 59999, RING_NOT_RETIRED);
	check_with(f, is_elastic, false, RING_NOT_RETIRED);
	check_with(f, has_keys, true, RING_NOT_RETIRED);
	check_with(f, are_voters_working, false, RING_NOT_RETIRED);
	check_with(f, n_voters, 2, RING_NOT_RETIRED);
	check_with(f, n_expected, 4, RING_NOT_RETIRED);
	check_needed(&f);
	ok("a dead elastic member retires after a minute, if the cluster is "
	   "healthy");

	f.previous = RING_RETIRED_TIMEOUT;
	check_with(f, are_voters_working, false, RING_RETIRED_TIMEOUT);
	check_with(f, n_expected, 4, RING_RETIRED_TIMEOUT);
	check_needed(&f);
	ok("a member stays retired when others fail, but not when it returns");
}

int main(void)
{
	test_stopped();
	test_replaced();
	test_timeout();
	return 0;
}
