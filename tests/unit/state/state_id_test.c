/* SPDX-License-Identifier: MIT */
/* Which states without a cluster get a new node id at a start. */
#include "fs/daemon/state/bootstrap.h"
#include "tests/unit/state/state_rig.h"

static struct gossip_id id_at_start(void)
{
	struct state s;

	check_int(open_state(&s), 0);
	struct gossip_id id = s.node;

	state_close(&s);
	return id;
}

static bool keeps_id(void)
{
	struct gossip_id first = id_at_start();
	struct gossip_id second = id_at_start();

	return gossip_id_equal(&first, &second);
}

static void test_unused(void)
{
	wish = (struct state_wish){.joins = true};
	check(!keeps_id(), "with --join");
	wish.is_new = true;
	check(!keeps_id(), "with --join and --new");
	struct gossip_id waiting = id_at_start();

	wish.joins = false;
	struct gossip_id founder = id_at_start();

	check(!gossip_id_equal(&waiting, &founder), "with --new");
	remove_state();
	ok("an unused state gets a new id at each start");
}

static void test_joined_or_repaired(void)
{
	static const char *const names[] = {"wal", "store", "started",
					    "damaged-2"};

	wish = (struct state_wish){.joins = true};
	id_at_start();
	for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
		check_int(mkdir(path_of(names[i]), 0700), 0);
		check(keeps_id(), "with %s", names[i]);
		check_int(rmdir(path_of(names[i])), 0);
	}
	remove_state();
	ok("a state that has begun to join, or was repaired, keeps its id");
}

static void test_candidate(void)
{
	struct state s;

	wish = (struct state_wish){.joins = true, .is_new = true};
	check_int(open_state(&s), 0);
	struct gossip_id id = s.node;

	check_int(state_save_vote(&s, &(struct bootstrap_vote){0}, errmsg), 0);
	check_int(state_create_cluster(&s, &wish, errmsg), 0);
	state_close(&s);
	check(keeps_id(), "after a failed creation");
	check_int(open_state(&s), 0);
	check(gossip_id_equal(&s.node, &id), "another id");
	check_int(state_create_cluster(&s, &wish, errmsg), 0);
	check_int(state_settle(&s, errmsg), 0);
	check(!exists("vote"), "the vote is left");
	state_close(&s);
	remove_state();
	ok("a candidate keeps its id, even if it fails to create the cluster");
}

int main(void)
{
	state_rig_begin();
	test_unused();
	test_joined_or_repaired();
	test_candidate();
	state_rig_end();
	return 0;
}
