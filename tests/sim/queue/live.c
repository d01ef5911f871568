/* SPDX-License-Identifier: MIT */
/* Checks that work goes on while a majority of the voters is healthy (holes 37).
 *
 * Every node runs the core of `work --handover` with enough slots for all keys: at
 * the top level, on a queue with a limit, and on a queue of shards. No command
 * fails by itself. After the random faults only a majority is healed
 * (node_minority.h), and more keys are submitted. From then on:
 *
 * - each job finishes within BOUND_US, not counting its wait behind jobs that finish;
 * - no endless key is without a command for that long;
 * - no key is parked;
 * - all jobs have finished after TOTAL_US.
 *
 * The random faults may use up a key's attempts, because they hit any node. A key
 * that has failed during them is therefore retried once if it is parked. Its last
 * attempt may also wait for other failed keys, or keep them waiting. */
#include "tests/sim/queue/live.h"

#include <stdlib.h>

#include "tests/sim/node_minority.h"
#include "tests/sim/node_stall.h"
#include "tests/sim/queue/queue.h"

#define STEP_US	   (50 * MS)
#define BOUND_US   (70 * SECOND)
#define TOTAL_US   (600 * SECOND)
#define PRODUCE_US (50 * SECOND) /* after the random faults */
#define N_ENDLESS  4		 /* for each workload and phase */
#define N_SLOTS	   (2 * N_ENDLESS + 2)
#define N_BURST	   600 /* entries; more than a follower gets unacknowledged */
#define JOBS_MAX   1024

static struct workload {
	const char *queue; /* NULL: the top level */
	enum ring_policy policy;
	uint64_t value;
	bool has_jobs, has_endless;
	unsigned n_endless;
} workloads[] = {
	{.has_jobs = true, .has_endless = true},
	{"one", RING_POLICY_LIMIT, 1, .has_jobs = true},
	{"three", RING_POLICY_LIMIT, 3, .has_jobs = true},
	{"shards", RING_POLICY_SPREAD, RING_SPREAD_EVEN, .has_endless = true},
};

#define N_WORKLOADS (sizeof(workloads) / sizeof(*workloads))

/* What the log says about a job, by its number. */
static struct record {
	enum ring_state state;
	uint32_t n_failed;
	uint64_t since_us; /* when it began to wait */
	bool may_be_parked;
} records[JOBS_MAX];

static struct {
	uint64_t begin_us; /* of the permanent faults; 0: not yet */
	uint64_t longest_us;
	unsigned n_finished;
} live;

/* ---- Producers ---- */

struct order {
	struct ring_request req; /* first */
	struct ring_op op;
};

static void on_answer(struct ring_request *req)
{
	free(req);
}

static void ask(struct node *n, struct ring_op op)
{
	struct order *o = xcalloc(1, sizeof(*o));

	o->op = op;
	o->op.as_owner = true;
	o->req = (struct ring_request){
		.ops = &o->op, .n_ops = 1, .cb = on_answer};
	model_ask(n, &o->req);
}

static void submit(struct node *n, struct workload *w, uint32_t queue)
{
	bool is_endless = w->has_endless && w->n_endless < N_ENDLESS;

	if ((!is_endless && !w->has_jobs) || jobs_count() == JOBS_MAX)
		return;
	struct job *job = job_create(queue);
	struct ring_op op = job_op(job, RING_SUBMIT);

	job->is_endless = is_endless;
	w->n_endless += is_endless;
	op.args = (struct ring_args){.queue = queue, .is_complete = true};
	ask(n, op);
}

static void produce(struct node *n, struct workload *w)
{
	const struct ring_queue *q =
		w->queue != NULL ? ring_queue(n->ring, w->queue) : NULL;

	if (w->queue == NULL)
		submit(n, w, RING_TOP);
	else if (q == NULL)
		ask(n, (struct ring_op){.type = RING_MAKE_QUEUE,
					.name = w->queue});
	else if (q->policy[w->policy] != w->value)
		ask(n, (struct ring_op){.type = RING_SET_POLICY,
					.name = "",
					.id = w->policy,
					.token = w->value,
					.args.queue = q->id});
	else
		submit(n, w, q->id);
}

static void act(struct node *n)
{
	if (n->state != NODE_UP || n->upgrade_us != 0 || minority_has(n) ||
	    ring_health(n->ring) != RING_READY)
		return;
	world.now = n;
	ring_check(n->ring, node_ms(n));
	for (size_t i = 0; i < jobs_count(); i++)
		if (records[i].state == RING_PARKED)
			ask(n, job_op(job_numbered(i), RING_RETRY));
	if (live.begin_us == 0 || world.sim.now_us < live.begin_us + PRODUCE_US)
		produce(n, &workloads[below(N_WORKLOADS)]);
	node_turn(n);
	check_node(n);
	world.now = NULL;
}

/* ---- Checks ---- */

[[noreturn]] static void fail(const struct job *job, const char *what)
{
	const struct record *r = &records[job->number];

	broken("the %s %s %s %s (%s, %u failures)",
	       job->is_endless ? "endless key" : "job", job->name,
	       job->queue == RING_TOP ? "at the top level" : "in a queue", what,
	       ring_state_name(r->state), r->n_failed);
}

static void on_finished(const struct job *job)
{
	live.n_finished++;
	for (size_t i = 0; job->queue != RING_TOP && i < jobs_count(); i++)
		if (job_numbered(i)->queue == job->queue &&
		    records[i].state == RING_OFFERED)
			records[i].since_us = world.sim.now_us;
}

void live_on_key(const struct ring_key *key, bool is_removed)
{
	struct job *job = job_of(key);
	struct record *r = &records[job->number];
	enum ring_state was = r->state;

	job->id = key->id; /* The model follows only the keys of queues. */
	r->state = is_removed ? RING_DONE : key->state;
	r->n_failed = key->attempts;
	if (r->since_us == 0 || was == RING_PARKED)
		r->since_us = world.sim.now_us;
	if (live.begin_us == 0 || key->attempts == 0)
		r->may_be_parked = key->attempts > 0;
	if (live.begin_us == 0 || r->state == was)
		return;
	if (r->state == RING_DONE)
		on_finished(job);
	if (r->state == RING_PARKED && !r->may_be_parked)
		fail(job, "is parked");
}

/* A last attempt does not run beside other keys that have failed. */
static bool may_wait_for_last_attempt(const struct job *job)
{
	for (size_t i = 0; i < jobs_count(); i++)
		if (records[i].may_be_parked && records[i].state != RING_DONE &&
		    records[i].n_failed + 1 >=
			    world.plan.settings.max_attempts &&
		    job_numbered(i)->queue == job->queue)
			return records[job->number].n_failed > 0;
	return false;
}

static void check_job(const struct job *job)
{
	struct record *r = &records[job->number];

	if (job->id == 0 || r->state == RING_DONE)
		return;
	if ((job->is_endless && pools_have(job)) ||
	    may_wait_for_last_attempt(job))
		r->since_us = world.sim.now_us;
	uint64_t waited_us =
		world.sim.now_us - most(r->since_us, live.begin_us);

	live.longest_us = most(live.longest_us, waited_us);
	if (waited_us > BOUND_US ||
	    (!job->is_endless && world.sim.now_us > live.begin_us + TOTAL_US))
		fail(job, job->is_endless ? "does not run" : "does not finish");
}

/* Has every job finished, and has every endless key run since that time? */
static bool has_all_run(uint64_t since_us)
{
	for (size_t i = 0; i < jobs_count(); i++) {
		const struct job *job = job_numbered(i);

		if (job->id != 0 && records[i].state != RING_DONE &&
		    (job->is_endless ? records[i].since_us < since_us
				     : !may_wait_for_last_attempt(job)))
			return false;
	}
	return true;
}

/* ---- The run ---- */

static void step(void)
{
	minority_run();
	if (one_in(4))
		act(&world.nodes[1 + below(world.plan.n_nodes)]);
	world_run(world.sim.now_us + STEP_US);
	for (size_t i = 0; live.begin_us != 0 && i < jobs_count(); i++)
		check_job(job_numbered(i));
}

static void run_until(uint64_t until_us)
{
	while (world.sim.now_us < until_us)
		step();
}

/* Other users fill the log, so that a broken node falls behind. */
static void burst(void)
{
	for (unsigned i = 0; i < N_BURST; i++) {
		stall_append();
		world_run(world.sim.now_us + MS);
		minority_run();
	}
}

static void start_workers(void)
{
	crew_set_manners(&(struct manners){.run_us = (1 + below(500)) * MS});
	for (uint32_t i = 1; i <= world.plan.n_nodes; i++)
		for (size_t w = 0; w < N_WORKLOADS; w++)
			pools_add(&world.nodes[i], workloads[w].queue, N_SLOTS);
}

void live_run(void)
{
	start_workers();
	run_until(world.plan.faults_us);
	minority_begin();
	live.begin_us = world.sim.now_us;
	for (size_t w = 0; w < N_WORKLOADS; w++)
		workloads[w].n_endless = 0;
	run_until(live.begin_us + below(10 * SECOND));
	if (!one_in(3))
		burst();
	run_until(live.begin_us + most(2 * PRODUCE_US, minority_min_us()));
	while (!has_all_run(live.begin_us + 2 * PRODUCE_US))
		step();
	if (live.n_finished == 0)
		broken("the healthy nodes have accepted no job");
	printf("# %u jobs have finished since; the longest wait was %.1f s\n",
	       live.n_finished, (double)live.longest_us / SECOND);
}
