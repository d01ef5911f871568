/* SPDX-License-Identifier: MIT */
/* A model of the queues: plain lists, which are searched from end to end. It
 * follows the first machine that applies each entry; node_check.c proves that
 * the others are equal. Whenever a key starts:
 *
 * - no key that is ready comes before it, unless it was taken by name;
 * - its queue is not paused, and is below its limit and its rate;
 * - so is its group; with a limit of 1, no key keeps a place before it;
 *   a submission during a run has its place from when it was made;
 * - no other group has waited for its turn since the last start of this one;
 * - its node accepts notes, if it failed after a checkpoint was refused;
 * - its time has come, by the clock of a leader;
 * - all that it waits for have succeeded.
 *
 * After each entry no key that may start waits while a worker is idle, and the
 * counts of each queue are right. A key ends only as its users asked. */
#include <stdlib.h>
#include <string.h>

#include "tests/sim/queue/queue.h"

#define QUEUES_MAX   256		 /* ids in one run */
#define RATE_MAX     64			 /* starts in the window of a rate */
#define ENTRY_PLACES (UINT64_C(1) << 32) /* each request has RING_OPS_MAX */

/* The starts of a queue or a group, for its rate. */
struct starts {
	uint64_t ms[RATE_MAX]; /* the last ones, as a ring buffer */
	uint64_t n;	       /* since the rate was set */
	uint64_t last_ms;
};

struct model_queue {
	uint64_t policy[RING_N_POLICIES];
	struct starts starts;
	struct {
		struct starts starts;
		unsigned long turn; /* model.n_starts after its last one */
		bool was_joined; /* since, by a key that has an older place */
	} groups[JOB_GROUPS];
	uint32_t n_running, n_restarting;
	bool has_pauses;
};

/* A request that was made, until the end of the run. */
struct known_request {
	struct request_id {
		struct gossip_id node;
		uint64_t boot, seq;
	} origin;
	struct intent intent;
	UT_hash_handle hh;
};

static struct {
	struct job **jobs; /* by number */
	size_t n_jobs, cap_jobs;
	struct job **unfinished;
	size_t n_unfinished, cap_unfinished;
	struct model_queue queues[QUEUES_MAX];
	uint32_t n_queues; /* above the highest id that was used */
	struct known_request *asked;
	unsigned long n_starts;

	/* Valid while an entry is applied. */
	const struct machine *machine;
	uint64_t now_ms, wall_us;
	uint64_t entry_place, request_place;
	const struct intent *intent; /* of the request, or NULL */
} model;

static struct model_queue *queue_of(uint32_t id)
{
	if (id >= QUEUES_MAX)
		broken("too many queues");
	if (id >= model.n_queues)
		model.n_queues = id + 1;
	return &model.queues[id];
}

void model_finish(void)
{
	struct known_request *a = model.asked;

	HASH_CLEAR(hh, model.asked);
	for (struct known_request *next; a != NULL; a = next) {
		next = a->hh.next;
		free(a);
	}
	for (size_t i = 0; i < model.n_jobs; i++) {
		free(model.jobs[i]->after.at);
		free(model.jobs[i]);
	}
	free(model.jobs);
	free(model.unfinished);
	memset(&model, 0, sizeof(model));
}

/* ---- Jobs ---- */

struct job *job_create(uint32_t queue)
{
	struct job *job = xcalloc(1, sizeof(*job));

	job->number = (uint32_t)model.n_jobs;
	job->queue = queue;
	snprintf(job->name, sizeof(job->name), "j%u", job->number);
	model.jobs = xgrown(model.jobs, model.n_jobs, &model.cap_jobs,
			    sizeof(struct job *));
	model.jobs[model.n_jobs++] = job;
	return job;
}

size_t jobs_count(void)
{
	return model.n_jobs;
}

struct job *job_numbered(size_t number)
{
	return model.jobs[number];
}

struct job *job_named(const char *name)
{
	unsigned long number = strtoul(name + 1, NULL, 10);

	if (name[0] != 'j' || number >= model.n_jobs)
		broken("nobody has submitted %s", name);
	return model.jobs[number];
}

struct job *job_of(const struct ring_key *key)
{
	return job_named(key->name);
}

struct job *const *jobs_unfinished(size_t *n)
{
	*n = model.n_unfinished;
	return model.unfinished;
}

struct ring_op job_op(const struct job *job, enum ring_op_type type)
{
	return (struct ring_op){.type = type,
				.name = job->name,
				.id = job->id,
				.as_owner = true};
}

static bool is_unfinished(const struct job *job)
{
	return job->id != 0 && !job->is_over && job->state != RING_DONE;
}

static bool is_ready(const struct job *job)
{
	return is_unfinished(job) && job->state == RING_OFFERED &&
	       !job->is_submitting;
}

static bool is_running(const struct job *job)
{
	return is_unfinished(job) &&
	       (job->state == RING_HELD || job->state == RING_RELEASING);
}

/* ---- Requests ---- */

/* Plant a bug: the ring does not get all that the user asked for, which looks
 * as if it ignored that. */
static void plant(struct ring_op *op)
{
	static const enum planted by_policy[RING_N_POLICIES] = {
		[RING_POLICY_LIMIT] = PLANTED_LIMIT,
		[RING_POLICY_RATE] = PLANTED_RATE,
		[RING_POLICY_PAUSED] = PLANTED_PAUSE,
		[RING_POLICY_GROUP_LIMIT] = PLANTED_CROWD,
		[RING_POLICY_GROUP_RATE] = PLANTED_BURST,
		[RING_POLICY_SPREAD] = PLANTED_UNEVEN};

	if (world.planted == PLANTED_NONE)
		return;
	if (op->type == RING_SET_POLICY && by_policy[op->id] == world.planted)
		op->token = 0;
	if (op->type == RING_SET_POLICY && op->id == RING_POLICY_LIMIT &&
	    world.planted == PLANTED_IDLE)
		op->token = 1;
	if (op->type == RING_SET_POLICY && op->id == RING_POLICY_GROUP_LIMIT &&
	    op->token != 0 && world.planted == PLANTED_STALL)
		op->token = 1;
	if (world.planted == PLANTED_UNFORGIVEN && op->type == RING_LET)
		op->args.is_implicit = true;
	if (world.planted == PLANTED_TURNS)
		op->args.group = (struct ring_bytes){0};
	if (world.planted == PLANTED_STALE && op->args.is_again)
		op->note_len = 0;
	if (world.planted == PLANTED_PRIORITY)
		op->args.priority = 0;
	if (world.planted == PLANTED_EARLY)
		op->args.at_us = 0;
	if (world.planted == PLANTED_AFTER)
		op->args.after = (struct ring_bytes){0};
	if (world.planted == PLANTED_LOST && op->type == RING_GIVE)
		op->type = RING_FINISH;
	if (world.planted == PLANTED_PLACE && op->type == RING_GIVE)
		op->args.outcome = RING_OUTCOME_FAILED;
}

static struct intent intent_of(const struct ring_op *op)
{
	bool has_job = machine_op_is(op->type, OP_KEY);

	return (struct intent){
		.type = op->type,
		.job = has_job ? job_named(op->name) : NULL,
		.args = op->args,
		.policy = (enum ring_policy)op->id,
		.note = op->args.is_again
				? note_number_of(op->note, op->note_len)
				: 0,
		.value = op->token};
}

static void add_request(struct known_request *a, const struct node *n,
			uint64_t seq)
{
	a->origin = (struct request_id){id_of(n->number), n->ring->config.boot,
					seq};
	HASH_ADD(hh, model.asked, origin, sizeof(a->origin), a);
}

/* Remove a request from the table. Returns NULL if it is unknown. */
static struct known_request *take_request(const struct node *n, uint64_t seq)
{
	const struct request_id wanted = {id_of(n->number),
					  n->ring->config.boot, seq};
	struct known_request *a;

	HASH_FIND(hh, model.asked, &wanted, sizeof(wanted), a);
	if (a != NULL)
		HASH_DEL(model.asked, a);
	return a;
}

void model_ask(struct node *n, struct ring_request *req)
{
	again_on_ask(n, &req->ops[0]);
	const struct intent intent = intent_of(&req->ops[0]);

	for (size_t i = 0; i < req->n_ops; i++)
		plant(&req->ops[i]);
	if (world.planted == PLANTED_ORDER) {
		struct ring_op first = req->ops[0];

		req->ops[0] = req->ops[req->n_ops - 1];
		req->ops[req->n_ops - 1] = first;
	}
	const struct effect *e = work_ask(n, req);

	if (e == NULL)
		return;
	struct known_request *a = xcalloc(1, sizeof(*a));

	a->intent = intent;
	add_request(a, n, req->pending->seq);
}

void model_swap_requests(const struct node *n, uint64_t seq, uint64_t other)
{
	struct known_request *a = take_request(n, seq);
	struct known_request *b = take_request(n, other);

	if (a != NULL)
		add_request(a, n, other);
	if (b != NULL)
		add_request(b, n, seq);
}

static bool is_asked(const struct job *job, enum ring_op_type type)
{
	return model.intent != NULL && model.intent->type == type &&
	       model.intent->job == job;
}

/* ---- Policy ---- */

/* Count the start of job. The window of the rate must have room for it. */
static void count_start(struct starts *s, uint64_t rate, const struct job *job,
			const char *whose)
{
	uint32_t n = ring_pair_first(rate);
	uint64_t open_ms = n == 0 || s->n < n ? 0
					      : s->ms[(s->n - n) % RATE_MAX] +
							ring_pair_second(rate);

	if (model.now_ms < open_ms)
		broken("%s starts above %s rate, %llu ms too early", job->name,
		       whose, (unsigned long long)(open_ms - model.now_ms));
	s->ms[s->n++ % RATE_MAX] = s->last_ms = model.now_ms;
}

static bool is_full(const struct model_queue *q)
{
	uint64_t limit = q->policy[RING_POLICY_LIMIT];

	return limit != 0 && q->n_running + q->n_restarting >= limit;
}

/* The ring may space starts evenly, so only a whole window without any is sure
 * to allow one. */
static bool is_rested(const struct starts *s, uint64_t rate)
{
	return rate == 0 || model.now_ms > s->last_ms + ring_pair_second(rate);
}

static bool are_fellows(const struct job *a, const struct job *b)
{
	return a->queue == b->queue && a->group == b->group;
}

static bool is_ordered(const struct job *job)
{
	return job->group != 0 &&
	       queue_of(job->queue)->policy[RING_POLICY_GROUP_LIMIT] == 1;
}

static bool is_group_full(const struct job *job)
{
	uint64_t limit = queue_of(job->queue)->policy[RING_POLICY_GROUP_LIMIT];
	uint64_t n = 0;

	for (size_t i = 0; i < model.n_unfinished; i++)
		n += are_fellows(model.unfinished[i], job) &&
		     (is_running(model.unfinished[i]) ||
		      model.unfinished[i]->is_restarting);
	return job->group != 0 && limit != 0 && n >= limit;
}

/* Is it certain that the group of job lets a key of its priority start? */
static bool is_free(const struct job *job)
{
	const struct model_queue *q = queue_of(job->queue);

	if (job->group == 0)
		return true;
	for (size_t i = 0; is_ordered(job) && i < model.n_unfinished; i++) {
		const struct job *other = model.unfinished[i];

		if (are_fellows(other, job) && other->is_resting &&
		    other->priority == job->priority)
			return false;
	}
	return !is_group_full(job) &&
	       is_rested(&q->groups[job->group].starts,
			 q->policy[RING_POLICY_GROUP_RATE]);
}

bool model_may_start(uint32_t queue)
{
	const struct model_queue *q = queue_of(queue);

	if (q->policy[RING_POLICY_PAUSED] != 0 || is_full(q) ||
	    !is_rested(&q->starts, q->policy[RING_POLICY_RATE]) ||
	    q->has_pauses)
		return false;
	for (size_t i = 0; i < model.n_unfinished; i++)
		if (model.unfinished[i]->queue == queue &&
		    is_ready(model.unfinished[i]) &&
		    is_free(model.unfinished[i]))
			return true;
	return false;
}

bool model_is_spread(uint32_t queue)
{
	return queue_of(queue)->policy[RING_POLICY_SPREAD] == RING_SPREAD_EVEN;
}

unsigned long model_n_starts(void)
{
	return model.n_starts;
}

/* ---- A key starts ---- */

static void check_policy(const struct job *job)
{
	struct model_queue *q = queue_of(job->queue);

	if (q->policy[RING_POLICY_PAUSED] != 0)
		broken("%s starts in a queue that is paused", job->name);
	if (is_full(q))
		broken("%s starts above the limit: %u run", job->name,
		       q->n_running);
	if (is_group_full(job))
		broken("%s starts above its group's limit", job->name);
	count_start(&q->starts, q->policy[RING_POLICY_RATE], job, "the");
	if (job->group != 0)
		count_start(&q->groups[job->group].starts,
			    q->policy[RING_POLICY_GROUP_RATE], job,
			    "its group's");
	q->groups[job->group].turn = model.n_starts + 1;
	q->groups[job->group].was_joined = false;
}

static bool comes_before(const struct job *a, const struct job *b)
{
	return a->priority != b->priority ? a->priority > b->priority
					  : a->last_place < b->first_place;
}

/* Has other waited for its group's turn since the last start of that of job? */
static bool is_passed_over(const struct job *other, const struct job *job)
{
	const struct model_queue *q = queue_of(job->queue);
	unsigned long turn = q->groups[job->group].turn;

	return other->priority == job->priority &&
	       !q->groups[job->group].was_joined && other->ready_at < turn &&
	       q->groups[other->group].turn < turn;
}

/* This holds also for a key that is taken by name. */
static void check_group_order(const struct job *job)
{
	for (size_t i = 0; is_ordered(job) && i < model.n_unfinished; i++) {
		const struct job *other = model.unfinished[i];

		if (are_fellows(other, job) &&
		    other->priority == job->priority &&
		    (is_ready(other) || other->holds_group) &&
		    comes_before(other, job))
			broken("%s overtakes %s in its group", job->name,
			       other->name);
	}
}

static void check_order(const struct job *job)
{
	for (size_t i = 0; i < model.n_unfinished; i++) {
		const struct job *other = model.unfinished[i];

		if (other->queue != job->queue || !is_ready(other) ||
		    !is_free(other))
			continue;
		if (is_passed_over(other, job))
			broken("%s starts out of turn: %s has waited since the "
			       "last start of its group",
			       job->name, other->name);
		if (are_fellows(other, job) ? comes_before(other, job)
					    : other->priority > job->priority)
			broken("%s (priority %d) starts out of order, before "
			       "%s (%d)",
			       job->name, job->priority, other->name,
			       other->priority);
	}
}

/* A user who retries a key that was parked for the loss of a dependency wants
 * it to run without that. One that has succeeded once, and is gone, is met. */
static void check_dependencies(const struct job *job)
{
	for (size_t i = 0; i < job->after.n; i++) {
		const struct job *other = model.jobs[job->after.at[i]];

		if (!other->has_succeeded &&
		    !(other->is_over && other->n_successes > 0) &&
		    !(other->was_given_up && job->was_parked))
			broken("%s starts before its dependency %s", job->name,
			       other->name);
	}
}

static void on_start(struct job *job, const struct ring_key *key)
{
	/* Its command has outlived a daemon, and goes on: nothing starts. */
	if (job->is_restarting && is_asked(job, RING_TAKE)) {
		queue_of(job->queue)->starts.last_ms = model.now_ms;
		job->keeps_place = true;
		return;
	}
	if (!is_ready(job))
		broken("%s starts, and was %s", job->name,
		       ring_state_name((enum ring_state)job->state));
	if (!job->is_due)
		broken("%s starts before its time", job->name);
	if (key->cause == RING_CAUSE_NO_SPACE && key->queue != RING_TOP &&
	    machine_node(model.machine, key->holder)->disk > RING_DISK_LOW)
		broken("%s starts where its checkpoint is refused", job->name);
	check_dependencies(job);
	if (key->flags & RING_FLAG_DISPATCHED)
		check_order(job);
	check_group_order(job);
	check_policy(job);
	job->keeps_place = true;
	model.n_starts++;
}

/* ---- Other changes of a key ---- */

static void set_at(struct job *job, uint64_t at_us)
{
	job->at_us = at_us;
	job->is_due = at_us <= model.wall_us;
}

static void on_made(struct job *job, const struct ring_key *key)
{
	job->id = key->id;
	job->state = RING_BLOCKED;
	set_at(job, job->at_us);
	for (size_t i = 0; i < model.n_unfinished; i++)
		if (model.unfinished[i]->queue == job->after_queue &&
		    !model.unfinished[i]->is_submitting)
			note_number(&job->after, model.unfinished[i]->number);
}

static uint64_t end_of_entry(void)
{
	return model.entry_place + ENTRY_PLACES - 1;
}

/* The attributes of job are set, by the request that is carried out. */
static void on_set(struct job *job, const struct ring_args *args)
{
	if (args->sets & RING_SETS_PRIORITY)
		job->priority = args->priority;
	if (args->sets & RING_SETS_AT)
		set_at(job, args->at_us);
	if (args->sets & RING_SETS_GROUP) {
		job->group =
			args->group.len > 0 ? args->group.base[0] - '0' : 0;
		queue_of(job->queue)->groups[job->group].was_joined = true;
	}
	job->ready_at = model.n_starts;
	job->holds_group = false;
	job->last_place = end_of_entry();
	job->keeps_place = false;
}

/* Submissions of one entry are in their order. Keys that become ready for other
 * reasons may stand anywhere among them. */
static void on_ready(struct job *job, bool is_new)
{
	job->ready_at = model.n_starts;
	if (job->holds_group)
		return;
	if (is_new && model.intent != NULL) {
		job->first_place = model.request_place + job->number -
				   model.intent->job->number;
		job->last_place = job->first_place;
	} else if (!job->keeps_place || !is_running(job)) {
		job->last_place = end_of_entry();
		if (job->first_place == 0)
			job->first_place = model.entry_place;
	}
}

static void on_resubmitted(struct job *job)
{
	bool reserves =
		(is_running(job) || job->is_restarting) && is_ordered(job);

	job->again.place = reserves ? model.request_place : 0;
}

/* The run has ended, and the key is ready for a submission that came meanwhile. If
 * that run has not succeeded, the key may keep its earlier place. */
static void take_reserved_place(struct job *job)
{
	job->last_place = job->again.place;
	if (is_asked(job, RING_KEEP) || is_asked(job, RING_FINISH) ||
	    job->first_place > job->last_place)
		job->first_place = job->last_place;
}

static void on_removed(struct job *job)
{
	if (job->state == RING_DONE || !job->is_acknowledged)
		return;
	if (!is_asked(job, RING_FINISH) && !is_asked(job, RING_KEEP))
		broken("%s is lost: nobody has finished it", job->name);
}

static void list(struct job *job)
{
	model.unfinished = xgrown(model.unfinished, model.n_unfinished,
				  &model.cap_unfinished, sizeof(struct job *));
	model.unfinished[model.n_unfinished++] = job;
}

static void unlist(const struct job *job)
{
	size_t i = 0;

	while (model.unfinished[i] != job)
		i++;
	model.unfinished[i] = model.unfinished[--model.n_unfinished];
}

/* Note what the change means for those that wait for job, and for its place. */
static void note_fate(struct job *job, const struct ring_key *key,
		      bool is_removed)
{
	bool ends = is_removed || key->state == RING_DONE;

	if (!ends && job->state == RING_DONE) { /* it is retried */
		job->has_succeeded = job->keeps_place = false;
		job->first_place = 0;
	}
	job->n_successes += ends && is_running(job);
	job->n_parks += !is_removed && key->state == RING_PARKED;
	job->has_succeeded |= ends && is_running(job);
	job->was_given_up |= (ends && !job->has_succeeded) ||
			     key->flags & RING_FLAG_CANCELLED;
	job->was_parked |= key->state == RING_PARKED;
	if (key->state == RING_PARKED ||
	    ((is_asked(job, RING_GIVE) || is_asked(job, RING_PARK)) &&
	     !model.intent->args.is_excused && !is_ordered(job) &&
	     model.intent->args.outcome == RING_OUTCOME_FAILED)) {
		job->keeps_place = false;
		/* A first failure on a paused node keeps the position. */
		if (key->state == RING_PARKED || key->attempts != 1 ||
		    !machine_has_pauses(model.machine, job->queue))
			job->first_place = 0;
	}
}

/* Only a key that has failed before waits after the death of its worker; and a
 * shard, for that worker; and a key that is reserved for its command, or needs disk
 * space. */
static void check_return(const struct job *job, const struct ring_key *key)
{
	if (is_asked(job, RING_GIVE) && key->backoff_ms > 0 &&
	    key->reason != RING_RESTART && key->cause != RING_CAUSE_NO_SPACE &&
	    model.intent->args.outcome == RING_OUTCOME_WORKER_DIED &&
	    key->attempts <= 1 && !model_is_spread(job->queue))
		broken("%s loses its place with its worker", job->name);
}

/* A lost lease uses up no attempt, unless there is only one. */
static void check_attempts(struct job *job, const struct ring_key *key)
{
	const struct ring_queue *q =
		machine_queue_id(model.machine, key->queue);

	if (is_asked(job, RING_GIVE) && key->attempts > job->n_failed &&
	    model.intent->args.cause == RING_CAUSE_LEASE_LOST &&
	    q->policy[RING_POLICY_ATTEMPTS] != 1)
		broken("%s is charged an attempt for a lost lease", job->name);
	job->n_failed = key->attempts;
}

static void take_over(struct job *job, const struct ring_key *key,
		      bool is_removed)
{
	struct model_queue *q = queue_of(job->queue);

	q->n_running -= is_running(job);
	q->n_restarting -= job->is_restarting;
	job->is_restarting = !is_removed && key->reason == RING_RESTART &&
			     key->backoff_ms > 0;
	q->n_restarting += job->is_restarting;
	job->is_resting = !is_removed && key->state == RING_DELAYED &&
			  key->backoff_ms > 0;
	if (is_running(job) || !job->is_resting)
		job->holds_group =
			job->is_resting && job->keeps_place && is_ordered(job);
	job->state = key->state;
	job->is_submitting = key->submitting;
	job->is_over = is_removed;
	q->n_running += is_running(job);
}

void model_on_key(const struct ring_key *key, bool is_removed)
{
	struct job *job = job_of(key);
	bool is_new = job->id == 0, was_listed = is_unfinished(job);

	if (is_new)
		on_made(job, key);
	if (key->id != job->id || key->queue != job->queue)
		broken("%s exists twice", job->name);
	if (is_asked(job, RING_SET)) {
		on_set(job, &model.intent->args);
		model.intent = NULL;
	}
	again_on_key(job, key, is_removed, model.intent);
	check_return(job, key);
	check_attempts(job, key);
	note_fate(job, key, is_removed);
	if (is_removed)
		on_removed(job);
	else if (ring_key_is_running(key) && !is_running(job))
		on_start(job, key);
	else if (key->state == RING_OFFERED && !key->submitting &&
		 !is_ready(job))
		on_ready(job, is_new);
	take_over(job, key, is_removed);
	if (job->again.place != 0 && is_ready(job))
		take_reserved_place(job);
	if (!is_running(job) && !job->is_restarting)
		job->again.place = 0;
	if (was_listed && !is_unfinished(job))
		unlist(job);
	else if (!was_listed && is_unfinished(job))
		list(job);
}

/* ---- Entries ---- */

void model_on_entry(const struct machine *k, const void *entry, size_t len)
{
	uint64_t now_ms;

	model.machine = k;
	model.intent = NULL;
	model.entry_place += ENTRY_PLACES;
	model.request_place = model.entry_place;
	entry_times(entry, len, &now_ms, &model.wall_us);
	if (now_ms > model.now_ms)
		model.now_ms = now_ms;
	for (size_t i = 0; i < model.n_unfinished; i++)
		model.unfinished[i]->is_due |=
			model.unfinished[i]->at_us <= model.wall_us;
}

/* Would the policy limit the groups of shards? That is refused. */
static bool clashes(const struct model_queue *q, const struct intent *intent)
{
	uint64_t p[RING_N_POLICIES];

	memcpy(p, q->policy, sizeof(p));
	p[intent->policy] = intent->value;
	return p[RING_POLICY_SPREAD] != 0 && (p[RING_POLICY_GROUP_LIMIT] != 0 ||
					      p[RING_POLICY_GROUP_RATE] != 0);
}

void model_on_request(const struct machine_origin *origin)
{
	const struct request_id wanted = {origin->id, origin->boot,
					  origin->seq};
	struct known_request *a;

	HASH_FIND(hh, model.asked, &wanted, sizeof(wanted), a);
	model.request_place += RING_OPS_MAX;
	model.intent = a != NULL ? &a->intent : NULL;
	if (a != NULL && a->intent.job != NULL)
		again_on_request(&a->intent);
	if (a != NULL && a->intent.job != NULL && a->intent.args.is_again)
		on_resubmitted(a->intent.job);
	if (a == NULL || a->intent.type != RING_SET_POLICY)
		return;
	struct model_queue *q = queue_of(a->intent.args.queue);

	if (clashes(q, &a->intent))
		return;
	q->policy[a->intent.policy] = a->intent.value;
	if (a->intent.policy == RING_POLICY_RATE)
		q->starts = (struct starts){.last_ms = model.now_ms};
	for (int i = 0;
	     a->intent.policy == RING_POLICY_GROUP_RATE && i < JOB_GROUPS; i++)
		q->groups[i].starts = (struct starts){.last_ms = model.now_ms};
}

void model_on_answer(void)
{
	model.intent = NULL;
}

static void check_counts(const struct ring_queue *q)
{
	uint32_t n[RING_BLOCKED + 1] = {0}, n_keys = 0;

	for (size_t i = 0; i < model.n_unfinished; i++) {
		const struct job *job = model.unfinished[i];

		n_keys += job->queue == q->id;
		n[job->state] += job->queue == q->id && !job->is_submitting;
	}
	if (q->n_keys != n_keys || q->n_waiting != n[RING_OFFERED] ||
	    q->n_running != n[RING_HELD] + n[RING_RELEASING] ||
	    q->n_delayed != n[RING_DELAYED] ||
	    q->n_blocked != n[RING_BLOCKED] || q->n_parked != n[RING_PARKED])
		broken("the counts of queue %s are wrong", q->name);
}

/* The workers of such a node are passed over. */
static bool lacks_room_anywhere(void)
{
	const struct ring_node *n = NULL;

	while ((n = machine_next_node(model.machine, n)) != NULL)
		if (n->up && n->disk != RING_DISK_OK)
			return true;
	return false;
}

void model_on_applied(void)
{
	for (uint32_t id = 1; id < model.n_queues; id++) {
		const struct ring_queue *q =
			machine_queue_id(model.machine, id);

		if (q == NULL)
			continue;
		check_counts(q);
		queue_of(id)->has_pauses =
			machine_has_pauses(model.machine, id);
		if (q->n_idle > 0 && model_may_start(id) &&
		    !lacks_room_anywhere())
			broken("a key of %s waits in the log while %u workers "
			       "are idle",
			       q->name, q->n_idle);
	}
}
