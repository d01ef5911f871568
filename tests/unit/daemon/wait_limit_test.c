/* SPDX-License-Identifier: MIT */
#include "fs/daemon/holder/wait_limit.h"

#include "tests/unit/check.h"

enum {
	HANDLE = 4,
	TOKEN = 17,
};

/* "job" has the lock. */
static const struct {
	const char *dir, *name;
	enum wait_limit kept, released;
} rows[] = {
	{"owned/", "job", WAIT_FOR_LEASE, WAIT_NEVER},
	{"owned/", ".job.tmp", WAIT_FOR_LEASE, WAIT_NEVER},
	{".attempts/", "3-17", WAIT_FOR_LEASE, WAIT_NEVER},
	{NULL, "job", WAIT_FOR_LEASE, WAIT_NEVER},
	{"keys/", "job", WAIT_FOR_LEASE, WAIT_BRIEFLY},
	{"done/", "job", WAIT_FOR_LEASE, WAIT_BRIEFLY},
	{"recover/", "job", WAIT_FOR_LEASE, WAIT_BRIEFLY},
	{"", "ctl", WAIT_BRIEFLY, WAIT_BRIEFLY},
	{"keys/", "other", WAIT_BRIEFLY, WAIT_BRIEFLY},
	{"model/", "job", WAIT_BRIEFLY, WAIT_BRIEFLY},
	{"queues/", "status", WAIT_BRIEFLY, WAIT_BRIEFLY},
	{"queues/status/", "take", WAIT_BRIEFLY, WAIT_BRIEFLY},
	{"queues/q/keys/", "job", WAIT_BRIEFLY, WAIT_BRIEFLY},
	{"queues/q/owned/", "job", WAIT_NEVER, WAIT_NEVER},
	{"queues/q/status/", "workers", WAIT_NEVER, WAIT_NEVER},
	{"owned/", "other", WAIT_NEVER, WAIT_NEVER},
	{"release/", "other", WAIT_NEVER, WAIT_NEVER},
	{".attempts/", "3-18", WAIT_NEVER, WAIT_NEVER},
	{NULL, "other", WAIT_NEVER, WAIT_NEVER},
	{"status/", "state", WAIT_NEVER, WAIT_NEVER},
	{"leading/", "job", WAIT_NEVER, WAIT_NEVER},
	{"", ".ringfs-herald", WAIT_NEVER, WAIT_NEVER},
};

static void check_rows(const struct held_locks *locks, bool is_released)
{
	for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++)
		check_int(wait_limit_of(locks, rows[i].dir, rows[i].name),
			  is_released ? rows[i].released : rows[i].kept);
}

int main(void)
{
	struct journal j = {.fd = -1};
	struct held_locks locks;

	journal_add(&j, JOURNAL_LOCK, HANDLE, "job", TOKEN);
	held_locks_init(&locks, bytes_in_of(j.bytes.base, j.bytes.len));
	check_rows(&locks, false);
	ok("only the names that serve a kept key wait for the lease");

	held_locks_release(&locks, HANDLE, &j);
	check_rows(&locks, true);
	ok("none does once its lock is released");

	held_locks_finish(&locks);
	journal_finish(&j);
	return 0;
}
