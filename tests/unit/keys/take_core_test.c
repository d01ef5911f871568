/* SPDX-License-Identifier: MIT */
/* The rules of an open file of `take`, in virtual time. */
#include "fs/keys/take_core.h"

#include "tests/unit/check.h"

enum {
	KEY_MS = 1000,
	LIMIT_MS = KEY_MS + 5000, /* as in the manual */
};

static struct take_core reserved(void)
{
	struct take_core core = {0};

	check_int(take_core_step(&core, TAKE_ON_POLL, 0), TAKE_ASK);
	check_int(take_core_step(&core, TAKE_ON_KEY, KEY_MS), 0);
	return core;
}

static void test_asking(void)
{
	struct take_core core = {0};

	check_int(take_core_step(&core, TAKE_ON_WITHDRAW, 0), 0);
	check_int(take_core_step(&core, TAKE_ON_READ, 0), TAKE_ASK);
	check_int(take_core_step(&core, TAKE_ON_POLL, 0), 0);
	check_int(take_core_step(&core, TAKE_ON_READ, LIMIT_MS), 0);
	check_int(take_core_step(&core, TAKE_ON_REFUSAL, LIMIT_MS), 0);
	check_int(take_core_step(&core, TAKE_ON_POLL, LIMIT_MS), TAKE_ASK);
	check_int(take_core_step(&core, TAKE_ON_WITHDRAW, LIMIT_MS),
		  TAKE_CANCEL);
	ok("an open take file requests only one key, however often it is read "
	   "or polled");
}

static void test_reservation(void)
{
	struct take_core core = reserved();

	check_int(take_core_step(&core, TAKE_ON_WITHDRAW, KEY_MS), TAKE_RETURN);
	for (enum take_event e = TAKE_ON_POLL; e <= TAKE_ON_READ; e++) {
		core = reserved();
		check_int(take_core_step(&core, TAKE_ON_POLL, LIMIT_MS - 1), 0);
		check_int(take_core_step(&core, e, LIMIT_MS),
			  TAKE_RETURN | TAKE_ASK);
		check_int(take_core_step(&core, TAKE_ON_KEY, LIMIT_MS), 0);
		check_int(take_core_step(&core, TAKE_ON_READ, LIMIT_MS),
			  TAKE_DELIVER);
	}
	ok("an unread key is returned at a close or after 5 s, despite polls");
}

static void test_delivery(void)
{
	struct take_core core = reserved();

	check_int(take_core_step(&core, TAKE_ON_READ, LIMIT_MS - 1),
		  TAKE_DELIVER);
	check_int(take_core_step(&core, TAKE_ON_READ, LIMIT_MS), 0);
	check_int(take_core_step(&core, TAKE_ON_POLL, LIMIT_MS), 0);
	check_int(take_core_step(&core, TAKE_ON_WITHDRAW, LIMIT_MS), 0);
	check_int(core.state, TAKE_DELIVERED);
	ok("a delivered key is never returned, and is the file's only key");
}

int main(void)
{
	test_asking();
	test_reservation();
	test_delivery();
	return 0;
}
