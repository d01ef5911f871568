/* SPDX-License-Identifier: MIT */
/* sim flow SCENARIO
 *
 * Callers write large notes or make small claims, one after the other, while one node has a
 * fault. The scenarios are listed at the end of this file. The exit status is 1 if the
 * scenario's promise is broken. */
#include "tests/sim/node_flow.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "gossip/base/util.h"
#include "tests/sim/node.h"

#define MS	   UINT64_C(1000)
#define SECOND	   (1000 * MS)
#define TIMEOUT_MS 2000		 /* the daemon's default */
#define NOTE_BYTES RING_NOTE_MAX /* so that a single note takes the bulk lane */
#define N_WRITERS  32
#define SLOW_LINK  625000 /* bytes per second: the slowest that is supported */
#define FAST_LINK  25000000

struct caller {
	struct node *node; /* NULL: it makes no more calls */
	uint64_t think_us; /* between two calls */
	uint32_t note_len;
	bool is_internal; /* its requests have no call */
	bool is_waiting;
	struct ring_request req;
	struct ring_op op;
	char name[16];
	uint64_t began_us, ended_us, longest_us;
	unsigned n_done, n_failed;
};

static struct caller callers[2 * N_WRITERS];
static unsigned n_callers;
static struct node *leader, *follower, *victim;

/* ---- Callers ---- */

static void on_answer(struct ring_request *req)
{
	struct caller *c = req->data;

	c->is_waiting = false;
	c->ended_us = world.sim.now_us;
	c->longest_us = most(c->longest_us, c->ended_us - c->began_us);
	c->n_done += req->rc == 0;
	c->n_failed += req->rc != 0;
}

/* Each caller repeats one name. A refused claim is as large as the first, but adds nothing to
 * the state. */
static void call(struct caller *c)
{
	static const uint8_t note[NOTE_BYTES];

	c->op = (struct ring_op){.type = RING_CLAIM,
				 .name = c->name,
				 .note = note,
				 .note_len = c->note_len};
	c->req = (struct ring_request){.ops = &c->op,
				       .n_ops = 1,
				       .cb = on_answer,
				       .data = c,
				       .call = c->is_internal ? NULL : c};
	c->is_waiting = true;
	c->began_us = world.sim.now_us;
	world.now = c->node;
	work_ask(c->node, &c->req);
	node_turn(c->node);
	world.now = NULL;
}

static struct caller *add_caller(struct node *n, uint32_t note_len,
				 uint64_t think_us)
{
	struct caller *c = &callers[n_callers++];

	*c = (struct caller){
		.node = n, .note_len = note_len, .think_us = think_us};
	snprintf(c->name, sizeof(c->name), "k%u", n_callers);
	return c;
}

static struct caller *add_writers(struct node *n)
{
	struct caller *first = &callers[n_callers];

	for (unsigned i = 0; i < N_WRITERS; i++)
		add_caller(n, NOTE_BYTES, 0);
	return first;
}

static void run_for(uint64_t us)
{
	uint64_t end_us = world.sim.now_us + us;

	while (world.sim.now_us < end_us) {
		for (struct caller *c = callers; c < callers + n_callers; c++)
			if (c->node != NULL && !c->is_waiting &&
			    world.sim.now_us >= c->ended_us + c->think_us)
				call(c);
		world_run(world.sim.now_us + MS);
	}
}

static uint64_t longest_ms(const struct caller *c)
{
	uint64_t open_us = c->is_waiting ? world.sim.now_us - c->began_us : 0;

	return most(c->longest_us, open_us) / MS;
}

static void check_caller(const struct caller *c, const char *who,
			 uint64_t limit_ms)
{
	if (c->n_failed > 0)
		broken("%u calls of %s have failed", c->n_failed, who);
	if (longest_ms(c) > limit_ms)
		broken("a call of %s has taken %" PRIu64 " ms", who,
		       longest_ms(c));
}

/* Run, and return how many bytes per second the writers have committed meanwhile. */
static uint64_t run_burst(const struct caller *writers, uint64_t us)
{
	uint64_t n_done = 0;

	for (unsigned i = 0; i < N_WRITERS; i++)
		n_done -= writers[i].n_done;
	run_for(us);
	for (unsigned i = 0; i < N_WRITERS; i++) {
		n_done += writers[i].n_done;
		check_caller(&writers[i], "a writer", 60000);
	}
	return n_done * NOTE_BYTES * SECOND / us;
}

static struct node *any_writer(void)
{
	return one_in(2) ? leader : follower;
}

/* ---- Scenarios ---- */

/* All calls on a node that cannot send large messages end, although the log keeps moving. */
static void lose_large(void)
{
	struct caller *writers = add_writers(victim);
	struct caller *busy = add_caller(follower, 20000, 200 * MS);

	victim->loses_large = true;
	run_for(MS);
	for (unsigned i = 0; i < N_WRITERS; i++)
		writers[i].node = NULL;
	run_for(15 * SECOND);
	check_caller(busy, "a healthy node", 500);
	for (unsigned i = 0; i < N_WRITERS; i++)
		if (writers[i].n_failed != 1)
			broken("the call for %s still waits", writers[i].name);
	victim->loses_large = false;
	run_for(10 * SECOND);
	if (ring_health(victim->ring) != RING_READY)
		broken("%s has not recovered", victim->name);
}

/* An interrupted call delays the small calls of its node only until it has a result. */
static void interrupt(void)
{
	world.bandwidth = SLOW_LINK;
	struct caller *writers = add_writers(follower);

	run_for(MS);
	ring_abandon(follower->ring, &writers[0].req);
	add_caller(follower, 0, 60 * SECOND)->is_internal = true;
	call(&callers[n_callers - 1]);
	struct caller *small = add_caller(follower, 0, 100 * MS);

	run_for(10 * SECOND);
	check_caller(small, "a small caller", 2000);
}

/* A burst runs at the speed of a slow node, which stays writable. Small calls of the other
 * nodes are as fast as ever. */
static void slow_node(void)
{
	world.bandwidth = FAST_LINK;
	victim->downlink = SLOW_LINK * (one_in(2) ? 1 : 4);
	struct node *writer = any_writer();
	const struct caller *writers = add_writers(writer);
	const struct caller *slow = add_caller(victim, 0, 200 * MS);
	const struct caller *beside = add_caller(writer, 0, 50 * MS);
	const struct caller *other =
		add_caller(writer == leader ? follower : leader, 0, 50 * MS);
	uint64_t rate = run_burst(writers, 20 * SECOND);

	printf("%" PRIu64 " of %u B/s; the longest calls took %" PRIu64
	       " ms on the slow node, and %" PRIu64 " ms elsewhere\n",
	       rate, victim->downlink, longest_ms(slow),
	       most(longest_ms(beside), longest_ms(other)));
	check_caller(slow, "the slow node", 4000);
	check_caller(beside, "the writing node", 300);
	check_caller(other, "a third node", 300);
	if (rate < victim->downlink * 8 / 10)
		broken("the burst is slower than the slow node");
}

/* A node that hangs or dies does not slow a burst, after a second. */
static void lose_node(void (*fault)(struct node *n))
{
	world.bandwidth = FAST_LINK / 2;
	const struct caller *writers = add_writers(any_writer());
	uint64_t before = run_burst(writers, SECOND);

	fault(victim);
	run_for(1200 * MS);
	uint64_t after = run_burst(writers, 3 * SECOND);

	printf("%" PRIu64 " B/s before, %" PRIu64 " B/s after\n", before,
	       after);
	if (after < before * 9 / 10)
		broken("%s slows the burst", victim->name);
}

static void hang_disk(struct node *n)
{
	n->disk_hangs[0] = n->disk_hangs[1] = world.sim.now_us + 600 * SECOND;
}

static void hung_disk(void)
{
	lose_node(hang_disk);
}

static void hung_node(void)
{
	lose_node(node_stop);
}

/* A node catches up after an absence, although the burst goes on. Either all links are slow,
 * or only its own. */
static void absence(void)
{
	world.bandwidth = one_in(2) ? SLOW_LINK : FAST_LINK / 5;
	victim->downlink = SLOW_LINK;
	const struct caller *writers = add_writers(any_writer());

	run_for(2 * SECOND);
	node_stop(victim);
	victim->is_dark = true;
	net_set();
	run_for(2 * SECOND + below(4000) * MS);
	victim->is_dark = false;
	net_set();
	node_continue(victim);
	run_burst(writers, 20 * SECOND);
	const struct caller *returned = add_caller(victim, 0, 200 * MS);

	run_burst(writers, 10 * SECOND);
	check_caller(returned, "the returned node", 4000);
}

static const struct scenario {
	const char *name;
	void (*run)(void);
} scenarios[] = {
	{"lose-large", lose_large}, {"interrupt", interrupt},
	{"slow-node", slow_node},   {"hung-disk", hung_disk},
	{"hung-node", hung_node},   {"absence", absence},
};

static void begin(uint64_t seed)
{
	uint32_t n_nodes = seed % 2 == 0 ? 3 : 5;

	reach_begin(seed, n_nodes);
	for (uint32_t i = 1; i <= n_nodes; i++)
		world.nodes[i].ring->config.op_timeout_ms = TIMEOUT_MS;
	leader = reach_leader();
	uint32_t step = 1 + below(n_nodes - 2);

	follower = &world.nodes[1 + leader->number % n_nodes];
	victim = &world.nodes[1 + (leader->number + step) % n_nodes];
}

int flow_main(uint64_t seed, int argc, char **argv)
{
	for (size_t i = 0; i < sizeof(scenarios) / sizeof(*scenarios); i++) {
		if (argc != 2 || strcmp(argv[1], scenarios[i].name) != 0)
			continue;
		if (!nodes_make_dir())
			return 1;
		begin(seed);
		scenarios[i].run();
		world_finish();
		return 0;
	}
	fputs("usage: sim flow SCENARIO\n", stderr);
	return 64;
}
