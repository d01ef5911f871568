/* SPDX-License-Identifier: MIT */
/* Servers whose logs begin with different seeds, as after `ringfs migrate`. */
#include "ring/log/seed/seed.h"
#include "ring/log/wire.h"
#include "tests/unit/log/group_rig.h"

#define N_SERVERS 3

static struct raft_buffer all_vote(void)
{
	struct raft_configuration c;
	struct raft_buffer bytes;
	char address[GOSSIP_ID_SIZE];

	raft_configuration_init(&c);
	for (unsigned i = 0; i < N_SERVERS; i++) {
		gossip_id_text(&rig.node[i].id, address);
		check_int(
			raft_configuration_add(&c, i + 1, address, RAFT_VOTER),
			0);
	}
	check_int(raft_configuration_encode(&c, &bytes), 0);
	raft_configuration_close(&c);
	return bytes;
}

/* Replace the state of node i by a seed. Machines of different seeds differ. */
static void plant(unsigned i, uint64_t index)
{
	struct rig_node *node = &rig.node[i];
	struct raft_buffer voters = all_vote();
	struct store_batch batch = {0};
	struct group_seed seed = {
		.dir = node->dir,
		.cluster = {{9}},
		.node = node->id,
		.server = i + 1,
		.term = SEED_TERM,
		.index = index,
		.configuration = {.base = voters.base, .len = voters.len}};

	rig_wipe(i);
	node->m = (struct machine){.applied = index, .hash = index};
	while (!rig_collect(node, &batch))
		continue;
	check(group_seed(&seed, &batch, rig_errmsg) == 0, "%s", rig_errmsg);
	store_batch_finish(&batch);
	raft_free(voters.base);
}

/* Make three stopped nodes. Node 2 has a newer seed than the others. */
static void plant_all(void)
{
	for (unsigned i = 0; i < N_SERVERS; i++)
		rig_add(false);
	for (unsigned i = 0; i < N_SERVERS; i++)
		plant(i, i == 2 ? 11 : 10);
}

static bool pass_votes_for_first(unsigned from, unsigned to, bool bulk,
				 const uint8_t *bytes, size_t len)
{
	struct wire_message m;

	(void)to, (void)bulk;
	check_int(group_wire_decode(&m, bytes, len), 0);
	bool passes = m.kind == (from == 0 ? RAFT_REQUEST_VOTE
					   : RAFT_REQUEST_VOTE_RESULT);

	group_wire_finish(&m);
	return passes;
}

/* Node 0 is elected on the older seed, and writes an entry that reaches nobody.
 * Then node 2 is elected, whose seed has the index of that entry. */
static void entries_within_a_newer_seed(void)
{
	uint64_t id = 1;

	plant_all();
	rig.on_send = pass_votes_for_first;
	rig_start(0, false);
	rig_start(1, false);
	for (unsigned t = 0; t < 5000 && rig_status(0).n_entries == 0; t++)
		rig_turn();
	rig_run(50);
	check(rig_status(0).n_entries > 0, "node 0 has written nothing");
	check_int(rig_status(0).committed, 10);
	rig_kill(0);
	rig.on_send = NULL;
	rig_start(2, false);
	check_int(rig_wait_leader(10000), 2);
	rig_write(&id, 3, 100);
	rig_wait_equal(5000);

	rig_start(0, false);
	rig_wait_equal(5000);
	check_int(rig.node[0].n_resets, 1);
	ok("the leader's newer seed replaces entries that were not committed");
	rig_end();
}

static void seed_newer_than_the_leaders(void)
{
	uint64_t id = 1;

	plant_all();
	rig_start(0, false);
	rig_start(1, false);
	rig_write(&id, 3, 100);
	rig_start(2, false);
	rig_run(5000);
	check(rig_status(2).is_refuted, "node 2 keeps its log");
	check_int(rig.node[2].m.applied, 11);
	ok("a log whose seed is newer than the leader's is given up");
	rig_end();
}

static void body(uint64_t seed)
{
	rig_begin(seed);
	entries_within_a_newer_seed();
	rig_begin(seed);
	seed_newer_than_the_leaders();
}

int main(int argc, char **argv)
{
	return scratch_run(body, check_seed(argc, argv));
}
