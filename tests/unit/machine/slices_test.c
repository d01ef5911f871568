/* SPDX-License-Identifier: MIT */
/* Work on many keys that takes several entries, with requests in between. The
 * twin is loaded from the store in the middle of it.
 *
 * slices_test [SEED] */
#include "ring/machine/dump.h"
#include "tests/unit/machine/memory_rig.h"

enum {
	DEPENDENTS = 10000, /* three slices */
	NODES = 3,
	KEYS = 300,
	STEPS = 8,
};

static uint64_t dice;

static uint32_t below(uint32_t n)
{
	return (uint32_t)(check_random(&dice) % n);
}

/* ---- Dependents ---- */

static void add_dependents(uint32_t q, const char *list, uint32_t len)
{
	for (int i = 0; i < DEPENDENTS; i++)
		check_int(submit_with(q, named("k%d", i), 0,
				      (struct ring_args){.after = {list, len}}),
			  0);
}

static void test_turns(unsigned level)
{
	world_begin(level, RING_KEEP_S, 64);
	uint32_t q = make_queue("q");

	check_int(submit(q, "a", 0) + submit(q, "b", 0) + submit(q, "c", 0), 0);
	add_dependents(q, "a\0b", 4);
	check_int(submit_with(q, "last", 0, after("a")), 0);
	check_int(submit_with(q, "other", 0, after("c")), 0);
	check_int(act(q, RING_TAKE, "c"), 0);
	succeed(q, "a");
	snapshot();
	check_int(act(q, RING_KEEP, "c"), 0);
	check_int(key(q, "other")->state, RING_OFFERED);
	check_int(key(q, "last")->state,
		  level >= RING_LEVEL_1_2 ? RING_BLOCKED : RING_OFFERED);
	pass(0);
	check_int(key(q, "last")->state, RING_OFFERED);
	check_int(queue(q)->n_blocked, DEPENDENTS);
	world_end(level >= RING_LEVEL_1_2
			  ? "holes 31: many dependents are told in slices, "
			    "and delay no others"
			  : "at the level before, they are told at once");
}

static void test_changes(void)
{
	world_begin(RING_LEVEL, RING_KEEP_S, 64);
	uint32_t q = make_queue("q");

	check_int(submit(q, "a", 0), 0);
	add_dependents(q, "a\0a", 4);
	succeed(q, "a");
	check_int(act(q, RING_RETRY, "a"), 0);
	uint32_t n_blocked = queue(q)->n_blocked;

	check(n_blocked > DEPENDENTS / 2, "%u are blocked", n_blocked);
	snapshot();
	check_int(submit_with(q, "late", 0, after("a")), 0);
	check_int(act(q, RING_FINISH, "k2000"), 0);
	check_int(act(q, RING_FINISH, "k9999"), 0);
	snapshot();
	pass(0);
	check_int(queue(q)->n_blocked, --n_blocked);
	ok("an outdated notification unblocks no key");

	check_int(act(q, RING_CANCEL, "a"), 0);
	snapshot();
	pass(0);
	check_int(queue(q)->n_parked, n_blocked + 1);
	check_int(act(q, RING_RETRY, "a"), 0);
	check_int(act(q, RING_CANCEL, "a"), 0);
	snapshot();
	pass(0);
	check_int(queue(q)->n_parked, n_blocked + 1);
	check_int(act(q, RING_RETRY, "a"), 0);
	check_int(act(q, RING_FINISH, "a"), 0);
	snapshot();
	pass(0);
	check_int(queue(q)->n_parked, n_blocked);
	world_end("a cancellation, a retry and a discard overtake each other");
}

/* ---- Chains: each key has a barrier of its own ---- */

static uint32_t begin_chain(void)
{
	world_begin(RING_LEVEL, RING_KEEP_S, 64);
	uint32_t q = make_queue("q");

	check_int(submit(q, "a", 0), 0);
	add_dependents(q, "q/", 3);
	return q;
}

static void test_chain_cancels(void)
{
	uint32_t q = begin_chain();

	check_int(act(q, RING_CANCEL, "a"), 0);
	check_int(queue(q)->n_parked, 1);
	check_int(submit_with(q, "late", 0, after("q/")), 0);
	snapshot();
	pass(0);
	check_int(queue(q)->n_parked, DEPENDENTS + 1);
	check_int(key(q, "late")->state, RING_BLOCKED);
	check_int(act(q, RING_FINISH, "late"), 0);
	ok("a cancellation propagates incrementally through a dependency "
	   "chain");

	static const char *const names[] = {"a", "k3000", "k9000"};

	for (int i = 0; i < 60; i++) {
		act(q, below(2) ? RING_CANCEL : RING_RETRY, names[below(3)]);
		check(queue(q)->n_blocked + queue(q)->n_parked >= DEPENDENTS,
		      "a key is ready before its turn");
		if (i % 10 == 0)
			snapshot();
	}
	for (int i = 0; i < 3; i++)
		act(q, RING_RETRY, names[i]);
	pass(0);
	check_int(queue(q)->n_blocked, DEPENDENTS);
	succeed(q, "a");
	check_int(key(q, "k0")->state, RING_OFFERED);
	world_end("retries undo cancellations that are still on their way");
}

/* The frontier is faster than the failure, so the last key hears first that it
 * has nothing left to wait for. */
static void test_chain_end(bool succeeds)
{
	world_begin(RING_LEVEL, RING_KEEP_S, 64);
	uint32_t first = make_queue("first"), q = make_queue("q");
	uint32_t other = make_queue("other");

	check_int(submit(first, "a", 0), 0);
	for (int i = 0; i < DEPENDENTS; i++) {
		check_int(submit(first, named("k%d", i), 0), 0);
		succeed(first, named("k%d", i));
		check_int(submit_with(q, named("k%d", i), 0, after("first/")),
			  0);
	}
	check_int(submit_with(other, "last", 0, after("first/")), 0);
	if (succeeds)
		succeed(first, "a");
	else
		check_int(act(first, RING_FINISH, "a"), 0);
	snapshot();
	pass(0);
	check_int(queue(q)->n_blocked, 0);
	check_int(queue(q)->n_parked, succeeds ? 0 : DEPENDENTS);
	check_int(key(other, "last")->state,
		  succeeds ? RING_OFFERED : RING_PARKED);
	world_end(
		succeeds
			? "a success closes many barriers"
			: "no key starts because a discard has not reached it");
}

/* ---- Moves ---- */

static struct machine_origin nodes[NODES];
static uint32_t asker;

static void speak_as(uint32_t node)
{
	nodes[asker] = w.me;
	w.me = nodes[asker = node];
}

static void begin_move(uint32_t n_steps)
{
	begin_entry(1);
	if (n_steps > 1)
		machine_put_plan(&w.entry, n_steps);
}

static void come_up(uint32_t node, uint32_t n_steps)
{
	speak_as(node);
	w.me.id.b[0] = (uint8_t)(node + 1);
	w.me.boot++;
	w.me.seq = w.me.floor = 1;
	begin_move(n_steps);
	machine_put_up(&w.entry,
		       &(struct machine_up){.id = w.me.id,
					    .life = {{(uint8_t)w.me.boot}},
					    .boot = w.me.boot,
					    .weight = 100,
					    .name = named("n%u", node + 1),
					    .level = RING_LEVEL});
	commit();
}

static void die(uint32_t node)
{
	speak_as(node);
	begin_move(STEPS);
	machine_put_down(&w.entry, &w.me.id, w.me.boot, w.me.epoch, RING_DEAD);
	commit();
}

static void step(void)
{
	begin_entry(1);
	machine_put_step(&w.entry);
	commit();
}

/* Most of these requests are refused. */
static void ask_anything(uint32_t q)
{
	static const enum ring_op_type types[] = {
		RING_CLAIM, RING_CLAIM, RING_SUBMIT, RING_OFFER,  RING_TAKE,
		RING_TAKE,  RING_GIVE,	RING_RETURN, RING_CANCEL, RING_RETRY,
		RING_KEEP,  RING_LET,	RING_FINISH};
	uint32_t node = below(NODES);

	if (!machine_node(w.k, node)->up || machine_has_former_work(w.k, node))
		return;
	speak_as(node);
	act(below(4) == 0 ? q : RING_TOP,
	    types[below(sizeof(types) / sizeof(*types))],
	    named("k%u", below(KEYS)));
}

/* Check that no key is left to the life of node that has ended before token. */
static void check_gone(uint32_t node, uint64_t token)
{
	size_t n;
	uint64_t *ids = machine_list_all(w.k, &n);

	for (size_t i = 0; i < n; i++) {
		const struct ring_key *k = machine_find_id(w.k, ids[i]);

		check(k->token > token ||
			      ((k->holder != node || !ring_key_is_running(k)) &&
			       (k->claimer != node || !k->submitting)),
		      "%s has not moved", k->name);
	}
	free(ids);
	check(machine_node(w.k, node)->up ||
		      machine_node(w.k, node)->n_keys == 0,
	      "a dead node has keys");
}

static void test_moves(void)
{
	unsigned n_plans = 0, n_restarts = 0;

	world_begin(RING_LEVEL, RING_KEEP_S, 64);
	uint32_t q = make_queue("q");

	for (uint32_t node = 1; node < NODES; node++)
		come_up(node, 1);
	for (int round = 0; round < 12; round++) {
		uint32_t node = below(NODES);

		for (int i = 0; i < 4 * KEYS; i++)
			ask_anything(q);
		uint64_t token = machine_last_token(w.k);

		if (machine_node(w.k, node)->up && round % 2 == 1)
			die(node);
		else
			come_up(node, STEPS);
		n_plans += machine_owes_step(w.k);
		n_restarts += machine_has_former_work(w.k, node);
		for (int n = 0; machine_owes_step(w.k); n++) {
			check(n < STEPS, "too many steps");
			if (n == round % STEPS)
				snapshot();
			for (int i = 0; i < KEYS / 4; i++)
				ask_anything(q);
			if (round % 4 == 3 && n == STEPS / 2)
				come_up((node + 1) % NODES, 1);
			else
				step();
		}
		check_gone(node, token);
		compare_twin();
		if (!machine_node(w.k, node)->up && round % 3 != 0)
			come_up(node, 1);
	}
	check(n_plans > 0 && n_restarts > 0, "%u plans", n_plans);
	world_end("holes 31: keys move in steps, whatever is asked in between");
}

static void test_chain_move(void)
{
	uint32_t q = begin_chain();

	asker = 0;
	/* A supervised key would be reserved first, and parked after the move. */
	check_int(ask(q, (struct ring_op){.type = RING_TAKE,
					  .name = "a",
					  .args.is_unsupervised = 1}),
		  0);
	check_int(act(q, RING_CANCEL, "a"), 0);
	come_up(0, 1);
	check_int(queue(q)->n_parked, 1);
	snapshot();
	pass(0);
	check_int(queue(q)->n_parked, DEPENDENTS + 1);
	world_end("a chain is cancelled by the death of its worker's node");
}

static void run(uint64_t seed)
{
	dice = seed;
	test_turns(RING_LEVEL_1_2 - 1);
	test_turns(RING_LEVEL);
	test_changes();
	test_chain_cancels();
	test_chain_end(true);
	test_chain_end(false);
	test_moves();
	test_chain_move();
}

int main(int argc, char **argv)
{
	return scratch_run(run, check_seed(argc, argv));
}
