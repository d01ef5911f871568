/* SPDX-License-Identifier: MIT */
/* sim work [--log] N MS JOBS...
 *
 * Measures how close the balance comes to the optimum. N keys that take MS
 * each are submitted at once to whole nodes (node.h); each node runs `ringfs
 * work -j JOBS`. A node whose JOBS begin with '+' joins when half of the keys
 * are done. Output:
 *
 *   seconds  best possible  keys moved  moves that were needed  entries at rest
 *
 * "Best possible" is the time that it takes if all workers are always busy. A
 * move is needed for a key that is done elsewhere than where it was first
 * offered. "Entries at rest" are added to the log in the 10 s after all keys
 * are done. */
#include <stdlib.h>
#include <string.h>

#include "tests/sim/node.h"

#define SECOND	  1000000ull
#define LOOP_US	  250 /* approximate time of a worker between two keys */
#define NAME_SIZE 16
#define JOBS_MAX  64
#define BATCH	  1000
#define KEYS_MAX  100000

enum stage {
	JOB_IDLE,
	JOB_ASKS,
	JOB_RUNS
};

struct job {
	enum stage stage;
	uint64_t until_us;
	uint32_t node;
	char name[NAME_SIZE];
	struct ring_op op;
	struct ring_request req;
};

struct crew {
	struct job jobs[JOBS_MAX];
	uint32_t n_jobs;
	bool joins, waits;
	uint64_t begin_us, *listing;
	size_t n_listed, n_tried;
};

static struct {
	struct crew of[NODES_MAX + 1];
	uint32_t n_keys, n_done, n_moved, n_needed;
	uint32_t homes[KEYS_MAX]; /* where each key was offered first */
	uint64_t key_us, begin_us, end_us;
} all;

/* ---- Requests to the ring ---- */

struct effect *work_ask(struct node *n, struct ring_request *req)
{
	ring_submit(n->ring, node_ms(n), req);
	if (req->pending == NULL)
		return NULL;
	struct effect *e = check_effect(n->number, n->ring->config.boot,
					req->pending->seq);

	e->is_asked = true;
	e->has_finish = req->ops[0].type == RING_FINISH ||
			req->ops[0].type == RING_KEEP;
	return e;
}

static void on_job_answer(struct ring_request *req)
{
	struct job *job = req->data;
	int rc = req->rc != 0 ? req->rc : job->op.rc;

	job->stage = JOB_IDLE;
	if (job->op.type == RING_TAKE && rc == 0) {
		job->stage = JOB_RUNS;
		job->until_us = world.sim.now_us + all.key_us;
	} else if (job->op.type == RING_FINISH) {
		if (rc != 0)
			broken("%s cannot be finished: %d", job->name, rc);
		all.n_needed += all.homes[atoi(job->name + 1)] != job->node;
		if (++all.n_done == all.n_keys)
			all.end_us = world.sim.now_us;
	}
}

static void ask_job(struct node *n, struct job *job, enum ring_op_type type)
{
	job->stage = JOB_ASKS;
	job->op = (struct ring_op){.type = type, .name = job->name};
	job->req = (struct ring_request){
		.ops = &job->op, .n_ops = 1, .cb = on_job_answer, .data = job};
	work_ask(n, &job->req);
}

/* ---- A node's workers ---- */

/* Get the next key of the listing that is still offered; at its end, list
 * again once. */
static const struct ring_key *next_offer(const struct node *n, struct crew *w)
{
	for (int i = 0; i < 2; i++) {
		while (w->n_tried < w->n_listed) {
			const struct ring_key *key =
				ring_find_id(n->ring, w->listing[w->n_tried++]);
			if (key != NULL &&
			    ring_shows(n->ring, key, RING_VIEW_RECOVER))
				return key;
		}
		free(w->listing);
		w->listing =
			ring_list(n->ring, RING_VIEW_RECOVER, &w->n_listed);
		w->n_tried = 0;
	}
	return NULL;
}

void work_run(struct node *n)
{
	struct crew *w = &all.of[n->number];
	bool waits = false;

	for (uint32_t i = 0; i < w->n_jobs; i++) {
		struct job *job = &w->jobs[i];

		if (job->stage == JOB_RUNS && world.sim.now_us >= job->until_us)
			ask_job(n, job, RING_FINISH);
		if (job->stage != JOB_IDLE || waits)
			continue;
		const struct ring_key *key = next_offer(n, w);

		waits = key == NULL;
		if (waits)
			continue;
		snprintf(job->name, NAME_SIZE, "%s", key->name);
		job->node = n->ring->life.self;
		ask_job(n, job, RING_TAKE);
	}
	if (waits != w->waits)
		ring_set_workers(n->ring, node_ms(n), waits);
	w->waits = waits;
	node_turn(n);
	if (all.n_done < all.n_keys)
		post_node(EVENT_WORK, n, LOOP_US / 2 + below(LOOP_US));
}

/* No node dies, and none gives a key back. So a key that is offered to a node
 * after the beginning was moved there. */
void work_on_change(const struct ring_change *c)
{
	const unsigned offered = 1u << RING_VIEW_RECOVER;

	all.n_moved += all.begin_us != 0 && !c->removed &&
		       !(c->before & offered) && (c->after & offered);
}

/* ---- The run ---- */

static void on_submitted(struct ring_request *req)
{
	if (req->rc != 0)
		broken("the keys cannot be submitted: %d", req->rc);
	*(bool *)req->data = true;
}

/* Submit keys first to last, as `ringfs submit` does. */
static void submit(struct node *n, uint32_t first, uint32_t last)
{
	static struct ring_op ops[2 * BATCH];
	static char names[BATCH][NAME_SIZE];
	bool is_done = false;
	struct ring_request req = {
		.ops = ops, .cb = on_submitted, .data = &is_done};

	for (uint32_t i = first; i < last; i++) {
		char *name = names[i - first];

		snprintf(name, NAME_SIZE, "k%u", i);
		ops[req.n_ops++] =
			(struct ring_op){.type = RING_SUBMIT, .name = name};
		ops[req.n_ops++] =
			(struct ring_op){.type = RING_OFFER, .name = name};
	}
	world.now = n;
	work_ask(n, &req);
	node_turn(n);
	world.now = NULL;
	while (!is_done)
		world_run(world.sim.now_us + 1000);
}

static void find_homes(const struct ring *r)
{
	char name[NAME_SIZE];

	for (uint32_t i = 0; i < all.n_keys; i++) {
		snprintf(name, sizeof(name), "k%u", i);
		all.homes[i] = ring_find(r, name)->holder;
	}
}

static void begin_node(uint32_t i)
{
	struct node *n = &world.nodes[i];

	n->disk_us[0] = 200;
	n->disk_us[1] = 1000;
	node_start(n);
	while (ring_health(n->ring) != RING_READY)
		world_run(world.sim.now_us + 1000);
}

static void begin_work(uint32_t i)
{
	all.of[i].begin_us = world.sim.now_us;
	post_node(EVENT_WORK, &world.nodes[i], 1);
}

static void begin_those(bool joins)
{
	for (uint32_t i = 1; i <= world.plan.n_nodes; i++)
		if (all.of[i].joins == joins)
			begin_node(i);
}

/* Compute how long the work takes if all workers are always busy. */
static double best_seconds(void)
{
	double work = (double)all.n_keys * (double)all.key_us, n = 0;

	for (uint32_t i = 1; i <= world.plan.n_nodes; i++) {
		const struct crew *w = &all.of[i];

		work += (double)(w->begin_us - all.begin_us) * w->n_jobs;
		n += w->n_jobs;
	}
	return work / n / SECOND;
}

static void run(void)
{
	begin_those(false);
	world_run(world.sim.now_us + 10 * SECOND);
	for (uint32_t i = 0; i < all.n_keys; i += BATCH)
		submit(&world.nodes[1], i,
		       i + BATCH < all.n_keys ? i + BATCH : all.n_keys);
	world_run(world.sim.now_us + SECOND); /* until all know them */
	find_homes(world.nodes[1].ring);
	all.begin_us = world.sim.now_us;
	for (uint32_t i = 1; i <= world.plan.n_nodes; i++)
		if (!all.of[i].joins)
			begin_work(i);
	while (all.n_done < all.n_keys / 2)
		world_run(world.sim.now_us + 1000);
	begin_those(true);
	for (uint32_t i = 1; i <= world.plan.n_nodes; i++)
		if (all.of[i].joins)
			begin_work(i);
	while (all.n_done < all.n_keys)
		world_run(world.sim.now_us + 1000);
	world_run(world.sim.now_us + SECOND);
	uint64_t top = check_top();

	world_run(world.sim.now_us + 10 * SECOND);
	printf("%.3f %.3f %u %u %llu\n",
	       (double)(all.end_us - all.begin_us) / SECOND, best_seconds(),
	       all.n_moved, all.n_needed,
	       (unsigned long long)(check_top() - top));
}

/* Parse "8", or "+8" for a node that joins later. */
static bool read_jobs(const char *arg, struct crew *w)
{
	char *end;

	w->joins = *arg == '+';
	w->n_jobs = (uint32_t)strtoul(arg + w->joins, &end, 10);
	return *end == '\0' && w->n_jobs <= JOBS_MAX;
}

int work_main(uint64_t seed, int argc, char **argv)
{
	struct plan plan = nodes_plan(argc > 3 ? (uint32_t)argc - 3 : 0);
	bool good = plan.n_nodes > 0 && plan.n_nodes <= NODES_MAX;

	plan.is_timed = true;
	plan.op_timeout_ms = 2000;
	if (good) {
		all.n_keys = (uint32_t)strtoul(argv[1], NULL, 10);
		all.key_us = strtoull(argv[2], NULL, 10) * 1000;
	}
	for (uint32_t i = 1; good && i <= plan.n_nodes; i++)
		good = read_jobs(argv[i + 2], &all.of[i]);
	if (!good || all.n_keys == 0 || all.n_keys > KEYS_MAX ||
	    all.of[1].joins) {
		fputs("usage: sim work N MS JOBS [+]JOBS...\n", stderr);
		return 64;
	}
	if (!nodes_make_dir())
		return 1;
	world_init(seed, &plan);
	world.is_over = true; /* no faults */
	world.delay_us = 100;
	world.jitter_us = 50;
	net_set();
	run();
	world_finish();
	return 0;
}
