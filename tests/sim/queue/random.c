/* SPDX-License-Identifier: MIT */
/* Random users of queues. Producers submit keys with priorities, times, groups
 * and dependencies, whole or in two steps. Operators change policies and
 * attributes, cancel, retry and discard keys, and remove queues.
 *
 * After the faults they go on for a while, in which no key may wait for long
 * while a worker does. Then the operators lift all limits and retry what is
 * parked: every key must end, but for the endless ones, which must be spread
 * evenly. In the end the log knows exactly the workers that wait. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/queue/queue.h"

#define BATCH_MAX   4
#define BACKLOG_MAX 40 /* unfinished keys */
#define SHARDS_MAX  12
#define STEP_US	    (10 * MS)
#define PEACE_US    (6 * SECOND)
#define STARVED_US  (200 * MS)
#define ENDING_US   (120 * SECOND)

enum {
	QUEUE_A,
	QUEUE_B,
	QUEUE_SHARDS,
	QUEUE_BRIEF, /* it has few keys, and is often removed */
	N_QUEUES
};

static const char *const names[N_QUEUES] = {"a", "b", "shards", "brief"};

struct order {
	struct ring_request req;
	struct ring_op ops[BATCH_MAX];
	char after[BATCH_MAX][JOB_AFTER_MAX * 2 * JOB_NAME_SIZE];
};

static struct {
	bool is_producing;
	unsigned n_orders, n_shards;
	uint64_t
		starved_us[N_QUEUES]; /* for how long a key and a worker wait */
} users;

/* ---- Requests ---- */

static void on_answer(struct ring_request *req)
{
	struct order *o = req->data;

	for (size_t i = 0; req->rc == 0 && i < req->n_ops; i++) {
		if (o->ops[i].type != RING_SUBMIT || o->ops[i].rc != 0)
			continue;
		struct job *job = job_named(o->ops[i].name);

		if (job->id != o->ops[i].got_id)
			broken("%s is lost: it was never made", job->name);
		job->is_acknowledged = true;
	}
	users.n_orders--;
	free(o);
}

static void place(struct node *n, struct order *o, size_t n_ops)
{
	o->req = (struct ring_request){
		.ops = o->ops, .n_ops = n_ops, .cb = on_answer, .data = o};
	users.n_orders++;
	model_ask(n, &o->req);
}

static void ask(struct node *n, struct ring_op op)
{
	struct order *o = xcalloc(1, sizeof(*o));

	o->ops[0] = op;
	o->ops[0].as_owner = true;
	place(n, o, 1);
}

static void set_policy(struct node *n, const struct ring_queue *q,
		       enum ring_policy policy, uint64_t value)
{
	say("%s sets %s of %s to %llx", n->name, ring_policy_names[policy],
	    q->name, (unsigned long long)value);
	ask(n, (struct ring_op){.type = RING_SET_POLICY,
				.name = "",
				.id = policy,
				.token = value,
				.args.queue = q->id});
}

/* ---- Producers ---- */

static struct job *any_job(void)
{
	size_t n;
	struct job *const *jobs = jobs_unfinished(&n);

	return n > 0 ? jobs[below(n)] : NULL;
}

static uint64_t draw_time_us(void)
{
	return true_wall_us() - 500 * MS + below(4 * SECOND);
}

static int16_t draw_priority(void)
{
	return (int16_t)(((int)below(3) - 1) * RING_PRIORITY_MAX);
}

/* A fault that is planted elsewhere is found sooner without groups. */
static bool has_groups(void)
{
	return world.planted == PLANTED_NONE ||
	       (world.planted >= PLANTED_TURNS &&
		world.planted <= PLANTED_STALL);
}

static struct ring_bytes group_name(uint8_t group)
{
	return (struct ring_bytes){&"0123456789"[group], group != 0};
}

/* Let job wait for some others, and write their names to text. */
static struct ring_bytes draw_after(const struct ring *r, struct job *job,
				    char *text)
{
	size_t len = 0;

	for (uint32_t n = 1 + below(JOB_AFTER_MAX); n > 0; n--) {
		const struct job *other = any_job();
		const struct ring_queue *q =
			other != NULL ? ring_queue_id(r, other->queue) : NULL;

		if (q == NULL || strcmp(q->name, names[QUEUE_SHARDS]) == 0)
			continue;
		bool is_all = job->after_queue == 0 && one_in(4);
		bool is_near = q->id == job->queue && !is_all;

		if (is_all)
			job->after_queue = q->id;
		else
			note_number(&job->after, other->number);
		len += 1 + (size_t)snprintf(text + len, 2 * JOB_NAME_SIZE,
					    "%.8s%s%s", is_near ? "" : q->name,
					    is_near ? "" : "/",
					    is_all ? "" : other->name);
	}
	return (struct ring_bytes){len > 0 ? text : NULL, len};
}

static void submit(struct node *n, const struct ring_queue *q, bool is_shard)
{
	struct order *o = xcalloc(1, sizeof(*o));
	size_t n_ops = one_in(3) ? 1 + below(BATCH_MAX) : 1;

	for (size_t i = 0; i < n_ops; i++) {
		struct job *job = job_create(q->id);
		struct ring_args *args = &o->ops[i].args;

		job->is_endless = is_shard && users.n_shards++ < SHARDS_MAX;
		o->ops[i] = job_op(job, RING_SUBMIT);
		args->queue = q->id;
		args->is_complete = n_ops > 1 || !one_in(4);
		if (one_in(3))
			args->priority = job->priority = draw_priority();
		if (has_groups() && strcmp(q->name, names[QUEUE_B]) != 0)
			job->group = (uint8_t)below(JOB_GROUPS);
		args->group = group_name(job->group);
		if (one_in(5))
			args->at_us = job->at_us = draw_time_us();
		if (one_in(5))
			args->after = draw_after(n->ring, job, o->after[i]);
	}
	place(n, o, n_ops);
}

/* Close the files of the submissions that are open on n. */
static void complete(struct node *n)
{
	size_t count;
	struct job *const *jobs = jobs_unfinished(&count);

	for (size_t i = 0; i < count; i++) {
		const struct ring_key *key = ring_find_id(n->ring, jobs[i]->id);

		if (key != NULL && key->submitting &&
		    key->claimer == ring_self(n->ring) &&
		    jobs[i]->is_acknowledged)
			ask(n, job_op(jobs[i], RING_OFFER));
	}
}

/* ---- Operators ---- */

static void change_group_policy(struct node *n, const struct ring_queue *q)
{
	if (one_in(3))
		set_policy(n, q, RING_POLICY_GROUP_RATE,
			   one_in(2) ? 0 : ring_pair(1 + below(4), 1000));
	else
		set_policy(n, q, RING_POLICY_GROUP_LIMIT,
			   one_in(2) ? 1 : below(4));
}

/* Set the policy of groups whose fault is planted, so that it shows soon. False:
 * not this time. */
static bool set_planted_policy(struct node *n, const struct ring_queue *q)
{
	bool is_rate = world.planted == PLANTED_BURST;
	enum ring_policy p =
		is_rate ? RING_POLICY_GROUP_RATE : RING_POLICY_GROUP_LIMIT;

	if (world.planted < PLANTED_CROWD || world.planted > PLANTED_STALL ||
	    !has_groups() || !one_in(4))
		return false;
	set_policy(n, q, p,
		   is_rate ? ring_pair(1, 1000)
			   : 1 + 2 * (world.planted == PLANTED_STALL));
	return true;
}

static void change_policy(struct node *n, const struct ring_queue *q)
{
	bool lifts = one_in(2);

	if (has_groups() && world.planted == PLANTED_NONE && one_in(2)) {
		change_group_policy(n, q);
		return;
	}
	switch (below(6)) {
	case 0:
	case 1:
		set_policy(n, q, RING_POLICY_LIMIT, lifts ? 0 : 1 + below(4));
		break;
	case 2:
		set_policy(n, q, RING_POLICY_RATE,
			   lifts ? 0 : ring_pair(2 + below(12), 1000));
		break;
	case 3:
		set_policy(n, q, RING_POLICY_PAUSED, one_in(3));
		break;
	case 4:
		set_policy(n, q, RING_POLICY_BACKOFF,
			   ring_pair(10 + below(200), 300 + below(1000)));
		break;
	default:
		set_policy(n, q, RING_POLICY_SPREAD,
			   lifts ? RING_SPREAD_NONE : RING_SPREAD_EVEN);
	}
}

static void change_key(struct node *n, const struct job *job)
{
	struct ring_op op = job_op(job, RING_SET);
	const struct ring_key *key = ring_find_id(n->ring, job->id);

	if (key == NULL || key->submitting)
		return;
	op.token = key->token;
	if (key->state == RING_PARKED) {
		op.type = one_in(6) ? RING_FINISH : RING_RETRY;
	} else if (ring_key_is_running(key) || one_in(4)) {
		op.type = RING_CANCEL;
	} else if (one_in(6)) {
		op.type = RING_FINISH;
	} else if (has_groups() && one_in(4)) {
		op.args.sets = RING_SETS_GROUP;
		op.args.group = group_name((uint8_t)below(JOB_GROUPS));
	} else if (one_in(2)) {
		op.args.sets = RING_SETS_PRIORITY;
		op.args.priority = draw_priority();
	} else {
		op.args.sets = RING_SETS_AT;
		op.args.at_us = draw_time_us();
	}
	ask(n, op);
}

static void act(struct node *n)
{
	uint32_t which = below(N_QUEUES), what = below(20);
	const struct ring_queue *q = ring_queue(n->ring, names[which]);
	const struct job *job = any_job();
	size_t n_jobs;

	jobs_unfinished(&n_jobs);
	if (q != NULL && which == QUEUE_B)
		again_act(n, q);
	if (q == NULL)
		ask(n, (struct ring_op){.type = RING_MAKE_QUEUE,
					.name = names[which]});
	else if (set_planted_policy(n, q))
		return;
	else if (what < 2)
		change_policy(n, q);
	else if (what < 5 && job != NULL)
		change_key(n, job);
	else if (what == 5)
		ring_watch_queue(n->ring, q->id, one_in(2));
	else if (which == QUEUE_BRIEF && what < 9)
		ask(n, (struct ring_op){.type = RING_REMOVE_QUEUE,
					.name = q->name,
					.args.queue = q->id});
	else if (n_jobs < BACKLOG_MAX && (which != QUEUE_BRIEF || what < 11))
		submit(n, q, which == QUEUE_SHARDS);
}

/* Do what is needed for all keys to end, and for shards to be spread. */
static void clear_the_way(struct node *n)
{
	static const enum ring_policy limits[] = {
		RING_POLICY_LIMIT, RING_POLICY_RATE, RING_POLICY_PAUSED,
		RING_POLICY_GROUP_LIMIT, RING_POLICY_GROUP_RATE};
	const struct job *job = any_job();

	for (size_t i = 0; i < N_QUEUES; i++) {
		const struct ring_queue *q = ring_queue(n->ring, names[i]);

		for (size_t j = 0;
		     q != NULL && j < sizeof(limits) / sizeof(*limits); j++)
			if (q->policy[limits[j]] != 0)
				set_policy(n, q, limits[j], 0);
		if (q != NULL && i == QUEUE_SHARDS && !model_is_spread(q->id))
			set_policy(n, q, RING_POLICY_SPREAD, RING_SPREAD_EVEN);
	}
	if (job != NULL && job->state == RING_PARKED)
		ask(n, job_op(job, RING_RETRY));
}

static void on_any_node(void (*action)(struct node *n))
{
	struct node *n = &world.nodes[1 + below(world.plan.n_nodes)];

	if (n->state != NODE_UP || n->upgrade_us != 0 ||
	    ring_is_behind(n->ring) || !has_founding(n))
		return;
	world.now = n;
	ring_check(n->ring, node_ms(n));
	complete(n);
	action(n);
	node_turn(n);
	check_node(n);
	world.now = NULL;
}

void users_run(void)
{
	post((struct event){.kind = EVENT_PRODUCE},
	     1 + below(2 * world.plan.think_us));
	if (!world.is_over || users.is_producing)
		on_any_node(act);
}

void users_begin(void)
{
	const struct manners manners = {.is_erratic = true,
					.run_us = (1 + below(300)) * MS,
					.stop_us = below(200) * MS,
					.checkpoint_us = 700 * MS};

	crew_set_manners(&manners);
	for (uint32_t i = 1; i <= world.plan.n_nodes; i++)
		for (size_t q = 0; q < N_QUEUES; q++)
			crew_add(&world.nodes[i], names[q],
				 (i == 1) + below(q == QUEUE_SHARDS ? SHARDS_MAX
								    : 3));
	/* Pools would take the keys that deaf workers leave waiting. */
	for (uint32_t i = 1; i <= world.plan.n_nodes; i++)
		for (size_t q = 0; q <= QUEUE_SHARDS; q++)
			if (world.planted != PLANTED_DEAF && one_in(2))
				pools_add(&world.nodes[i], names[q],
					  1 + below(3));
	post((struct event){.kind = EVENT_PRODUCE}, SECOND);
	post((struct event){.kind = EVENT_WAITERS}, SECOND);
}

/* ---- After the faults ---- */

static const struct ring_queue *queue_of(size_t which)
{
	for (uint32_t i = 1; i <= world.plan.n_nodes; i++)
		if (world.nodes[i].state == NODE_UP)
			return ring_queue(world.nodes[i].ring, names[which]);
	return NULL;
}

static unsigned n_waiting_workers(uint32_t queue)
{
	unsigned n = 0;

	for (uint32_t i = 1; i <= world.plan.n_nodes; i++)
		n += crew_n_waiting(&world.nodes[i], queue);
	return n;
}

/* Let time pass. Check that a key and a worker never both wait for long, unless
 * other keys start meanwhile. */
static void step(void)
{
	unsigned long n_starts = model_n_starts();
	const char *why;

	world_run(world.sim.now_us + STEP_US);
	for (size_t i = 0; i < N_QUEUES; i++) {
		const struct ring_queue *q = queue_of(i);

		if (q == NULL || model_n_starts() != n_starts ||
		    !model_may_start(q->id) || n_waiting_workers(q->id) == 0)
			users.starved_us[i] = 0;
		else if ((users.starved_us[i] += STEP_US) > STARVED_US &&
			 check_is_quiet(&why))
			broken("a key of %s waits while a worker is idle",
			       q->name);
	}
}

/* All weights are equal, so a node with an idle worker has at most one shard
 * less than any other. */
static bool is_even(uint32_t queue)
{
	unsigned most = 0, least = UINT32_MAX - 1;

	for (uint32_t i = 1; i <= world.plan.n_nodes; i++) {
		unsigned n = crew_n_running(&world.nodes[i], queue);

		if (n > most)
			most = n;
		if (n < least && crew_n_waiting(&world.nodes[i], queue) > 0)
			least = n;
	}
	return most <= least + 1;
}

static const char *job_waits(const struct job *job)
{
	const struct ring_queue *shards = queue_of(QUEUE_SHARDS);

	if ((job->state == RING_HELD || job->state == RING_RELEASING) &&
	    !crew_have(job) && !pools_have(job))
		return "is lost: it is held without a worker";
	if (job->state == RING_HELD && job->is_endless)
		return NULL;
	if (job->state == RING_OFFERED && !job->is_submitting &&
	    shards != NULL && job->queue == shards->id &&
	    n_waiting_workers(job->queue) == 0)
		return NULL; /* endless keys have all workers */
	return "does not end";
}

static bool has_ended(char *why, size_t size)
{
	size_t n;
	struct job *const *jobs = jobs_unfinished(&n);
	const struct job *oldest = NULL; /* the others may wait for it */

	for (size_t i = 0; i < n; i++)
		if (job_waits(jobs[i]) != NULL &&
		    (oldest == NULL || jobs[i]->id < oldest->id))
			oldest = jobs[i];
	if (oldest != NULL) {
		snprintf(why, size, "%s (%s) %s", oldest->name,
			 ring_state_name((enum ring_state)oldest->state),
			 job_waits(oldest));
		return false;
	}
	for (size_t i = 0; i < N_QUEUES; i++) {
		const struct ring_queue *q = queue_of(i);

		snprintf(why, size, "the log has other workers for %s",
			 names[i]);
		if (q != NULL && q->n_idle != n_waiting_workers(q->id))
			return false;
		snprintf(why, size, "the shards are not even");
		if (q != NULL && i == QUEUE_SHARDS &&
		    (!model_is_spread(q->id) || !is_even(q->id)))
			return false;
	}
	if (waiters_end() != NULL) {
		snprintf(why, size, "%s does not end", waiters_end());
		return false;
	}
	snprintf(why, size, "users wait");
	return users.n_orders == 0;
}

void users_end(void)
{
	const struct manners orderly = {.run_us = 20 * MS, .stop_us = 20 * MS};
	uint64_t until_us = world.sim.now_us + PEACE_US;
	char why[100];

	users.is_producing = true;
	while (world.sim.now_us < until_us)
		step();
	users.is_producing = false;
	waiters_end();
	crew_set_manners(&orderly);
	until_us += ENDING_US;
	while (!has_ended(why, sizeof(why))) {
		if (world.sim.now_us > until_us)
			broken("in the end: %s", why);
		on_any_node(clear_the_way);
		step();
	}
}

void users_finish(void)
{
	waiters_finish();
	again_finish();
	crew_finish();
	pools_finish();
	model_finish();
	memset(&users, 0, sizeof(users));
}
