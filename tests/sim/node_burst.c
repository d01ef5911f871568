/* SPDX-License-Identifier: MIT */
/* sim burst
 *
 * One node submits many large notes at once, and then a few small claims. The seed chooses
 * the cluster, its links and disks, the notes, and whether connections break meanwhile.
 *
 * The exit status is 1 if a request fails, a node is not ready, the leader changes, the nodes
 * send much more than each of them needs, or a claim takes effect in the wrong order. One line
 * on standard output describes the run. */
#include "tests/sim/node_burst.h"

#include <errno.h>

#include "tests/sim/node.h"

#define MS	   UINT64_C(1000)
#define NOTES_MAX  96
#define TIMEOUT_MS 2000 /* the daemon's default */
#define IDLE_BYTES_PER_MS                                                      \
	8 /* of a node, for heartbeats, renewals and answers */

struct job {
	struct ring_request req;
	struct ring_op op;
	char name[16];
};

/* The claims that follow the notes. */
enum {
	CLAIM_OTHER,	 /* of another caller, for another name */
	CLAIM_SAME_NAME, /* as the last note */
	CLAIM_SAME_CALL, /* as the last note */
	N_CLAIMS
};

static struct {
	struct node *writer, *leader;
	unsigned n_notes, n_open;
	uint32_t note_len;
	bool is_awaited;   /* a caller waits for the last note */
	uint64_t break_us; /* when a node's connections break, or NEVER_US */
	struct job notes[NOTES_MAX], claims[N_CLAIMS];
} burst;

static void on_answer(struct ring_request *req)
{
	const struct job *job = req->data;

	if (req->rc != 0)
		broken("the request for %s fails: %d", job->name, req->rc);
	burst.n_open--;
}

static void submit(struct job *job, unsigned number, uint32_t note_len,
		   const void *call)
{
	static const uint8_t note[RING_NOTE_MAX];

	snprintf(job->name, sizeof(job->name), "k%u", number);
	job->op = (struct ring_op){.type = RING_CLAIM,
				   .name = job->name,
				   .note = note,
				   .note_len = note_len};
	job->req = (struct ring_request){.ops = &job->op,
					 .n_ops = 1,
					 .cb = on_answer,
					 .data = job,
					 .call = call};
	burst.n_open++;
	work_ask(burst.writer, &job->req);
}

static void submit_all(void)
{
	unsigned last = burst.n_notes - 1;
	struct job *claims = burst.claims;

	world.now = burst.writer;
	for (unsigned i = 0; i <= last; i++)
		submit(&burst.notes[i], i, burst.note_len,
		       i < last || burst.is_awaited ? &burst.notes[i] : NULL);
	submit(&claims[CLAIM_OTHER], last + 1, 0, &claims[CLAIM_OTHER]);
	submit(&claims[CLAIM_SAME_NAME], last, 0, &claims[CLAIM_SAME_NAME]);
	submit(&claims[CLAIM_SAME_CALL], last + 2, 0, &burst.notes[last]);
	node_turn(burst.writer);
	world.now = NULL;
}

static void draw(void)
{
	static const uint32_t bandwidths[] = {625000, 625000, 2500000,
					      12500000};
	static const uint32_t flushes_us[] = {200, 10000, 100000};
	static const uint32_t delays_us[] = {500, 5000, 25000};
	uint32_t flush_us = flushes_us[below(3)];

	world.bandwidth = bandwidths[below(4)];
	world.disk_bandwidth = one_in(2) ? 5000000 : 0;
	world.delay_us = delays_us[below(3)];
	net_set();
	for (uint32_t i = 1; i <= world.plan.n_nodes; i++) {
		world.nodes[i].disk_us[0] = flush_us;
		world.nodes[i].ring->config.op_timeout_ms = TIMEOUT_MS;
	}
	burst.leader = reach_leader();
	burst.writer = &world.nodes[1 + below(world.plan.n_nodes)];
	burst.n_notes = 16 + below(NOTES_MAX - 15);
	burst.note_len = 20000 + below(RING_NOTE_MAX - 20000 + 1);
	burst.is_awaited = !one_in(4);
	burst.break_us =
		one_in(3) ? world.sim.now_us + MS * below(300) : NEVER_US;
}

static void check_cluster(void)
{
	for (uint32_t i = 1; i <= world.plan.n_nodes; i++)
		if (ring_health(world.nodes[i].ring) != RING_READY)
			broken("%s is not ready during a burst",
			       world.nodes[i].name);
	if (reach_leader() != burst.leader)
		broken("the leader has changed during a burst");
}

static bool have_all_applied(void)
{
	for (uint32_t i = 1; i <= world.plan.n_nodes; i++)
		if (machine_index(world.nodes[i].ring->keys) < check_top())
			return false;
	return true;
}

static void run(void)
{
	bool has_broken = false;

	while (burst.n_open > 0 || !have_all_applied()) {
		world_run(world.sim.now_us + 10 * MS);
		check_cluster();
		if (has_broken || world.sim.now_us < burst.break_us)
			continue;
		net_break_from(one_in(2) ? burst.writer : burst.leader);
		has_broken = true;
	}
}

/* The ids of keys increase in the order of their claims. */
static void check_order(void)
{
	const struct ring_op *last = &burst.notes[burst.n_notes - 1].op;
	const struct job *claims = burst.claims;
	bool has_overtaken = claims[CLAIM_OTHER].op.got_id < last->got_id;

	for (unsigned i = 0; i < burst.n_notes; i++)
		if (burst.notes[i].op.rc != 0)
			broken("k%u is refused: %d", i, burst.notes[i].op.rc);
	if (claims[CLAIM_SAME_NAME].op.rc != -EEXIST)
		broken("a claim has overtaken a note of the same name");
	if (claims[CLAIM_SAME_CALL].op.got_id < last->got_id)
		broken("a claim has overtaken a note of the same call");
	if (has_overtaken != burst.is_awaited)
		broken(has_overtaken
			       ? "a claim has overtaken a note without a caller"
			       : "a claim has waited for all notes");
}

int burst_main(uint64_t seed, int argc)
{
	static const uint32_t sizes[] = {2, 3, 3, 3, 5, 7};

	if (argc != 1) {
		fputs("usage: sim burst\n", stderr);
		return 64;
	}
	if (!nodes_make_dir())
		return 1;
	reach_begin(seed, sizes[seed % 6]);
	draw();
	uint32_t n_nodes = world.plan.n_nodes;
	uint64_t begin_us = world.sim.now_us, n_before = world.n_sent;

	submit_all();
	run();
	uint64_t ms = (world.sim.now_us - begin_us) / MS;
	uint64_t n_copies = n_nodes - (burst.writer == burst.leader);
	uint64_t n_needed = n_copies * burst.n_notes * burst.note_len +
			    ms * n_nodes * IDLE_BYTES_PER_MS;
	double factor = (double)(world.n_sent - n_before) / (double)n_needed;

	printf("%u nodes, %u B/s, %u notes of %u bytes: %.2f times the bytes "
	       "in %.1f s\n",
	       n_nodes, world.bandwidth, burst.n_notes, burst.note_len, factor,
	       (double)ms / 1000);
	if (factor > (burst.break_us == NEVER_US ? 1.1 : 1.6))
		broken("the nodes have sent too much");
	check_order();
	world_finish();
	return 0;
}
