/* SPDX-License-Identifier: MIT */
/* Gives a store the outdated voters that releases up to 1.6.0 could write. */
#ifndef TESTS_UNIT_LOG_LOSE_VOTER_H
#define TESTS_UNIT_LOG_LOSE_VOTER_H

#include "ring/log/group_impl.h"
#include "tests/unit/check.h"

static inline int skip_record(void *data, const void *record, size_t len)
{
	(void)data, (void)record, (void)len;
	return 0;
}

/* Undo the promotion of the last server in the snapshot of a stopped node. */
static inline void lose_voter(const char *dir)
{
	char errmsg[RING_ERRMSG_SIZE];
	struct store_batch b = {0};
	struct raft_snapshot s = {0};
	struct store *store = NULL;
	bool replaced = false;

	check(store_open(dir, &store, errmsg) == 0, "%s", errmsg);
	check_int(store_load(store, skip_record, NULL, &b.meta, &b.snapshot,
			     errmsg),
		  0);
	check_int(group_io_snapshot(&b.snapshot, &s, &replaced), 0);
	struct raft_server *last =
		&s.configuration.servers[s.configuration.n - 1];

	check_int(last->role, RAFT_VOTER);
	last->role = RAFT_STANDBY;
	s.configuration_index--;
	b.snapshot.len = 0;
	group_io_put_snapshot(&b.snapshot, &s, replaced);
	check_int(store_write(store, &b), 0);
	raft_configuration_close(&s.configuration);
	store_batch_finish(&b);
	store_close(store);
}

#endif
