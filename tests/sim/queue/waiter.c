/* SPDX-License-Identifier: MIT */
/* The verbs that wait for keys. Each is the real core of the tracker
 * (fs/cli/wait/outcomes.h), which reads the records of a real watch
 * (fs/ctl/watch.h) on its node. In between, this file does what tracker.c and an
 * open ctl do. Readers are slow, fall behind and lose their daemons, and keys are
 * discarded just then.
 *
 *	ACTS -> CLOSED -> CATCHES_UP -> OPEN -> it ends
 *	          ^------------'---------'  the daemon ends, or refuses
 *
 * Status 0 of `wait`, of `map`, and of `retry` followed by `wait`, means that each
 * key has had a successful run, and after a retry a new one; model.c checks that
 * every run comes after its dependencies. Status 0 of `cancel` means that each
 * key was parked. No key is said to have failed without a cause, and in the end
 * every verb ends. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "fs/cli/wait/outcomes.h"
#include "fs/ctl/watch.h"
#include "tests/sim/queue/queue.h"

#define WAITERS_MAX 6
#define NAMED_MAX   4
#define RECENT	    40 /* verbs name keys among so many of the newest */
#define STEP_US	    (20 * MS)
#define GONE_US	    (20 * SECOND) /* then a verb gives its daemon up */
#define FLOOD_BYTES (2 << 20)	  /* unread; a watch drops reports then */

enum verb {
	VERB_WAIT,
	VERB_WAIT_ALL,
	VERB_MAP,
	VERB_CANCEL,
	VERB_RETRY,
	N_VERBS
};

static const char *const verb_names[N_VERBS] = {"wait", "wait for all", "map",
						"cancel", "retry"};

enum phase {
	PHASE_ACTS, /* it submits, cancels or retries */
	PHASE_CLOSED,
	PHASE_CATCHES_UP,
	PHASE_OPEN,
	PHASE_OVER,
};

/* What must be true of a job if the verb ends with 0. */
struct promise {
	struct job *job;
	unsigned n_successes, n_parks, n_served; /* at least */
};

struct waiter {
	enum verb verb;
	enum phase phase;
	struct node *node;
	uint32_t queue;
	struct promise *promises;
	size_t n_promises, cap_promises;

	struct tasks tasks;
	struct queue_counts counts;
	struct outcomes outcomes;
	bool is_at_rest; /* for VERB_WAIT_ALL: only its tasks are left */
	bool was_open, has_read;

	struct watch *watch; /* NULL in PHASE_OPEN: the daemon was upgraded */
	struct text unread;
	uint64_t flooded_us; /* it reads nothing until then */
	uint64_t seen_us;    /* when its daemon was there last */

	bool is_asking;
	struct ring_op ops[2 * NAMED_MAX];
	struct ring_request req;
};

static struct {
	struct waiter *all[WAITERS_MAX];
	bool is_ending;
	unsigned n_discards; /* requests under way */
	unsigned long n_zeros[N_VERBS], n_unknown, n_gaps;
} waiters;

/* ---- Promises ---- */

static void promise(struct waiter *w, struct job *job)
{
	w->promises = xgrown(w->promises, w->n_promises, &w->cap_promises,
			     sizeof(*w->promises));
	w->promises[w->n_promises++] = (struct promise){
		.job = job,
		.n_successes = job->n_successes + !job->has_succeeded,
		.n_served = w->verb == VERB_WAIT ? job->again.n_submitted : 0,
		.n_parks = job->n_parks + (job->state != RING_PARKED)};
}

static bool is_zero(const struct waiter *w)
{
	if (w->verb != VERB_CANCEL)
		return outcomes_all_succeeded(&w->outcomes);
	for (size_t i = 0; i < w->tasks.n; i++)
		if (!outcomes_is_parked(tasks_at(&w->tasks, i)))
			return false;
	return true;
}

static void check_zero(const struct waiter *w)
{
	for (size_t i = 0; i < w->n_promises; i++) {
		const struct promise *p = &w->promises[i];

		if (w->verb == VERB_CANCEL
			    ? p->job->n_parks < p->n_parks
			    : p->job->n_successes < p->n_successes ||
				      p->job->again.n_served < p->n_served)
			broken("%s on %s ends with 0, which is false of %s",
			       verb_names[w->verb], w->node->name,
			       p->job->name);
	}
}

static void check_task(const struct waiter *w, const struct task *task)
{
	char *name = tasks_name(&w->tasks, task);
	const struct job *job = job_named(name);
	bool may_be_stuck = job->after.n > 0 || job->after_queue != 0;

	free(name);
	waiters.n_unknown += task->outcome == OUTCOME_UNKNOWN;
	if (task->outcome == OUTCOME_SUCCEEDED && job->n_successes == 0)
		broken("%s ends with 0 for %s, which has never succeeded",
		       verb_names[w->verb], job->name);
	if (task->outcome == OUTCOME_FAILED && job->n_parks == 0 &&
	    !job->was_given_up && !job->again.has_failed && !may_be_stuck)
		broken("%s is said to have failed, without a cause", job->name);
	if (task->outcome >= OUTCOME_MISSING && !job->is_over &&
	    job->is_acknowledged)
		broken("%s is said to be gone, and exists", job->name);
}

static void end(struct waiter *w)
{
	bool is_success = is_zero(w);

	say("%s on %s ends with %d", verb_names[w->verb], w->node->name,
	    !is_success);
	if (is_success)
		check_zero(w);
	for (size_t i = 0; i < w->tasks.n; i++)
		check_task(w, tasks_at(&w->tasks, i));
	waiters.n_zeros[w->verb] += is_success;
	w->phase = PHASE_OVER;
}

/* ---- The watch ---- */

static struct text *output(void *waiter)
{
	return &((struct waiter *)waiter)->unread;
}

static size_t n_unread(void *waiter)
{
	const struct waiter *w = waiter;

	return w->unread.len +
	       (world.sim.now_us < w->flooded_us ? FLOOD_BYTES : 0);
}

static void make_watch(struct waiter *w)
{
	w->watch = watch_create(w->node->ring, w->queue,
				(struct watch_reader){output, n_unread, w});
}

static void drop_watch(struct waiter *w)
{
	watch_destroy(w->watch);
	w->watch = NULL;
}

static void close_watch(struct waiter *w)
{
	drop_watch(w);
	text_finish(&w->unread);
	outcomes_on_close(&w->outcomes);
	w->phase = PHASE_CLOSED;
	waiters.n_gaps++;
}

/* Call visit for each key in keys/. */
static void list_keys(struct waiter *w,
		      void (*visit)(struct waiter *w, struct job *job))
{
	const struct ring *r = w->node->ring;
	size_t n;
	uint64_t *ids = ring_list_in(r, w->queue, RING_VIEW_KEYS, &n);

	for (size_t i = 0; i < n; i++) {
		const struct ring_key *key = ring_find_id(r, ids[i]);

		if (ring_shows(r, key, RING_VIEW_KEYS))
			visit(w, job_of(key));
	}
	free(ids);
}

/* Its node may be behind the log, where the job may have been retried since. */
static void promise_any_success(struct waiter *w, struct job *job)
{
	promise(w, job);
	w->promises[w->n_promises - 1].n_successes = 1;
}

static void add_task(struct waiter *w, struct job *job)
{
	tasks_add(&w->tasks, job->name, TASK_UNKNOWN);
}

static void open_watch(struct waiter *w)
{
	make_watch(w);
	/* A wait for all begins with the first watch from which it reads a record. */
	if (w->verb == VERB_WAIT_ALL && !w->has_read) {
		w->n_promises = 0;
		list_keys(w, promise_any_success);
	}
	w->was_open = true;
	w->flooded_us = 0;
	w->phase = PHASE_OPEN;
	watch_tick(w->watch, node_ms(w->node));
}

/* Plant a bug: a key that is gone has succeeded. */
static void hear_falsely(struct waiter *w, const struct record *r)
{
	struct span key = record_get(r, "key");
	struct text text = {0};
	struct record lie;

	text_puts(&text, "answer");
	record_add(&text, "key", key.at, key.len);
	record_add_string(&text, "state", "finished");
	text_add(&text, r->fields.at, r->fields.len);
	text_puts(&text, "\n");
	if (record_take(&(struct span){text.base, text.len}, &lie) == 1)
		outcomes_on_record(&w->outcomes, &lie);
	text_finish(&text);
}

/* Read some of the records. */
static void read_records(struct waiter *w)
{
	struct span rest = {w->unread.base, w->unread.len};
	struct record r;

	while (!one_in(30) && record_take(&rest, &r) == 1) {
		struct span state = record_get(&r, "state");

		w->has_read = true;
		waiters.n_gaps += record_is(&r, "missed");
		if (world.planted == PLANTED_ABSENT && state.len > 0 &&
		    span_take(&state, "none"))
			hear_falsely(w, &r);
		else
			outcomes_on_record(&w->outcomes, &r);
	}
	if (rest.len > 0)
		memmove(w->unread.base, rest.at, rest.len);
	w->unread.len = rest.len;
}

static void write_questions(struct waiter *w)
{
	struct text questions = {0};
	struct record r;

	outcomes_build_queries(&w->outcomes, &questions);
	for (struct span rest = {questions.base, questions.len};
	     record_take(&rest, &r) == 1;)
		if (watch_answer_query(w->watch, &r) != 0)
			w->phase = PHASE_OVER; /* the queue is removed */
	text_finish(&questions);
}

/* ---- Requests ---- */

static void on_acted(struct waiter *w)
{
	w->phase = w->req.rc == 0 ? PHASE_CLOSED : PHASE_OVER;
	for (size_t i = 0; w->req.rc == 0 && i < w->n_promises; i++) {
		if (w->ops[i].rc != 0 && w->verb != VERB_CANCEL)
			w->phase = PHASE_OVER;
		if (w->ops[i].rc != 0 || w->verb != VERB_MAP)
			continue;
		w->promises[i].job->is_acknowledged = true;
		tasks_at(&w->tasks, i)->was_seen = true;
	}
}

static void on_answer(struct ring_request *req)
{
	struct waiter *w = req->data;

	w->is_asking = false;
	if (w->phase == PHASE_ACTS)
		on_acted(w);
	else if (req->rc != 0 || w->node->state == NODE_OFF)
		w->phase = PHASE_CLOSED;
	else
		open_watch(w);
}

static void prepare(struct waiter *w, size_t n_ops)
{
	w->req = (struct ring_request){
		.ops = w->ops, .n_ops = n_ops, .cb = on_answer, .data = w};
	w->is_asking = true;
}

static void catch_up(struct waiter *w)
{
	w->phase = PHASE_CATCHES_UP;
	w->ops[0] = (struct ring_op){
		.type = RING_FINISH, .name = "no key", .id = UINT64_MAX};
	prepare(w, 1);
	work_ask(w->node, &w->req);
}

struct discard {
	struct ring_request req;
	struct ring_op op;
};

static void on_discarded(struct ring_request *req)
{
	waiters.n_discards--;
	free(req->data);
}

/* Let an operator on n discard a key for which w waits. */
static void discard(struct node *n, const struct waiter *w)
{
	const struct job *job = w->promises[below(w->n_promises)].job;
	const struct ring_key *key = ring_find_id(n->ring, job->id);

	if (key == NULL || key->submitting || !ring_key_is_discarded(key))
		return;
	struct discard *d = xcalloc(1, sizeof(*d));

	d->op = job_op(job, RING_FINISH);
	d->op.token = key->token;
	d->req = (struct ring_request){
		.ops = &d->op, .n_ops = 1, .cb = on_discarded, .data = d};
	waiters.n_discards++;
	model_ask(n, &d->req);
}

/* ---- Beginning ---- */

static void name(struct waiter *w, struct job *job, struct ring_op op)
{
	if (w->n_promises == NAMED_MAX ||
	    tasks_add(&w->tasks, job->name, TASK_UNKNOWN) != 0)
		return;
	w->ops[w->n_promises] = op;
	promise(w, job);
}

static void name_new(struct waiter *w)
{
	struct job *job = job_create(w->queue);
	struct ring_op op = job_op(job, RING_SUBMIT);

	op.args = (struct ring_args){.queue = w->queue, .is_complete = 1};
	name(w, job, op);
}

/* The operation has the token that this node sees, as one from ctl has. */
static void name_ended(struct waiter *w, struct job *job)
{
	const struct ring_key *key = ring_find_id(w->node->ring, job->id);
	struct ring_op op = job_op(job, RING_RETRY);
	size_t i = w->n_promises;

	if (key == NULL || key->queue != w->queue ||
	    (key->state != RING_DONE && key->state != RING_PARKED))
		return;
	op.token = key->token;
	name(w, job, op);
	/* If the token is still the key's, then this is its state in the log. */
	if (w->n_promises > i)
		w->promises[i].n_successes = job->n_successes + 1;
}

/* Retry a key together with its dependencies, before them or after them. */
static void name_retried(struct waiter *w, struct job *job)
{
	if (one_in(2))
		name_ended(w, job);
	for (size_t i = 0; i < job->after.n; i++)
		name_ended(w, job_numbered(job->after.at[i]));
	name_ended(w, job);
}

static struct job *recent_job(const struct waiter *w)
{
	size_t n = jobs_count();

	for (int tries = 0; n > 0 && tries < RECENT; tries++) {
		struct job *job =
			job_numbered(n - 1 - below(n < RECENT ? n : RECENT));
		bool is_apt = w->verb == VERB_RETRY
				      ? job->after.n > 0 && job->has_succeeded
				      : !job->is_over;

		if (job->queue == w->queue && job->is_acknowledged &&
		    (is_apt || tries == RECENT - 1))
			return job;
	}
	return NULL;
}

/* Plant a bug: a retry forgets the dependencies. */
static size_t forget_dependencies(struct waiter *w)
{
	for (size_t i = 0; i < w->n_promises; i++) {
		struct ring_op *op = &w->ops[w->n_promises + i];

		*op = job_op(w->promises[i].job, RING_SET);
		op->args.sets = RING_SETS_AFTER;
	}
	return 2 * w->n_promises;
}

static void begin(struct waiter *w)
{
	for (uint32_t n = 1 + below(NAMED_MAX);
	     w->verb != VERB_WAIT_ALL && n > 0; n--) {
		struct job *job = recent_job(w);

		if (w->verb == VERB_MAP)
			name_new(w);
		else if (w->verb == VERB_RETRY && job != NULL)
			name_retried(w, job);
		else if (job != NULL)
			name(w, job, job_op(job, RING_CANCEL));
	}
	w->phase = w->verb <= VERB_WAIT_ALL ? PHASE_CLOSED : PHASE_ACTS;
	if (w->verb != VERB_WAIT_ALL && w->n_promises == 0)
		w->phase = PHASE_OVER;
	if (w->phase != PHASE_ACTS)
		return;
	prepare(w, w->verb == VERB_RETRY && world.planted == PLANTED_RERUN
			   ? forget_dependencies(w)
			   : w->n_promises);
	model_ask(w->node, &w->req);
}

static struct waiter *create(struct node *n)
{
	static const char *const queues[] = {"a", "b", "a", "b", "brief"};
	const struct ring_queue *q = ring_queue(n->ring, queues[below(5)]);

	if (q == NULL)
		return NULL;
	struct waiter *w = xcalloc(1, sizeof(*w));

	w->verb = world.planted == PLANTED_RERUN ? VERB_RETRY
						 : (enum verb)below(N_VERBS);
	w->node = n;
	w->queue = q->id;
	w->seen_us = world.sim.now_us;
	tasks_init(&w->tasks, "sim");
	w->outcomes =
		(struct outcomes){.tasks = &w->tasks,
				  .counts = &w->counts,
				  .is_by_submission = w->verb == VERB_WAIT,
				  .is_for_all = w->verb == VERB_WAIT_ALL};
	begin(w);
	return w;
}

static void destroy(struct waiter *w)
{
	drop_watch(w);
	text_finish(&w->unread);
	tasks_finish(&w->tasks);
	free(w->promises);
	free(w);
}

/* ---- Steps ---- */

/* As wait.c does. */
static bool has_all_tasks(struct waiter *w)
{
	enum queue_stage stage = outcomes_queue_stage(&w->outcomes);

	if (w->verb != VERB_WAIT_ALL || w->is_at_rest)
		return true;
	if (stage == QUEUE_ONLY_FAILED)
		list_keys(w, add_task);
	w->is_at_rest = stage == QUEUE_EMPTY ||
			(stage == QUEUE_ONLY_FAILED && w->tasks.n > 0);
	return w->is_at_rest;
}

static void follow(struct waiter *w)
{
	if (w->watch == NULL) {
		make_watch(w);
		watch_on_gap(w->watch);
	}
	watch_tick(w->watch, node_ms(w->node));
	if (world.sim.now_us < w->flooded_us)
		return;
	read_records(w);
	/* The model has no name with a second life, which map would make. */
	if (w->outcomes.is_removed || w->tasks.n_in[TASK_NEW] > 0)
		w->phase = PHASE_OVER;
	else if (has_all_tasks(w) && outcomes_left(&w->outcomes) == 0)
		end(w);
	else
		write_questions(w);
	if (w->phase == PHASE_OPEN && !waiters.is_ending && one_in(15))
		w->flooded_us = world.sim.now_us + below(SECOND);
}

static bool is_there(const struct node *n)
{
	return n->state == NODE_UP && n->upgrade_us == 0 &&
	       !ring_is_behind(n->ring);
}

static void enter(struct node *n)
{
	world.now = n;
	ring_check(n->ring, node_ms(n));
}

static void leave(struct node *n)
{
	node_turn(n);
	check_node(n);
	world.now = NULL;
}

static void step(struct waiter *w)
{
	if (w->node->state != NODE_OFF)
		w->seen_us = world.sim.now_us;
	if (w->is_asking)
		return;
	if (world.sim.now_us > w->seen_us + GONE_US)
		w->phase = PHASE_OVER;
	if (!is_there(w->node))
		return;
	enter(w->node);
	if (w->phase == PHASE_CLOSED)
		catch_up(w);
	else if (w->phase == PHASE_OPEN)
		follow(w);
	leave(w->node);
}

/* On any node, begin a verb, or discard a key whose end would be missed. */
static void disturb(struct waiter **place)
{
	struct node *n = &world.nodes[1 + below(world.plan.n_nodes)];
	const struct waiter *w = *place;

	if (!is_there(n) || !has_founding(n))
		return;
	enter(n);
	if (w == NULL)
		*place = create(n);
	else if (w->n_promises > 0 && w->was_open &&
		 (w->phase != PHASE_OPEN || world.sim.now_us < w->flooded_us))
		discard(n, w);
	leave(n);
}

void waiters_run(void)
{
	post((struct event){.kind = EVENT_WAITERS}, 1 + below(2 * STEP_US));
	for (size_t i = 0; i < WAITERS_MAX; i++) {
		struct waiter **w = &waiters.all[i];

		if (!waiters.is_ending && one_in(*w == NULL ? 25 : 60))
			disturb(w);
		if (*w != NULL)
			step(*w);
		if (*w != NULL && (*w)->phase == PHASE_OVER) {
			destroy(*w);
			*w = NULL;
		}
	}
}

void waiters_on_change(const struct node *n, const struct ring_change *c)
{
	for (size_t i = 0; i < WAITERS_MAX; i++) {
		struct waiter *w = waiters.all[i];

		if (w != NULL && w->node == n && w->watch != NULL)
			watch_on_change(w->watch, c);
	}
}

void waiters_on_end(const struct node *n, bool is_upgraded)
{
	for (size_t i = 0; i < WAITERS_MAX; i++) {
		struct waiter *w = waiters.all[i];

		if (w == NULL || w->node != n || w->phase != PHASE_OPEN)
			continue;
		if (is_upgraded)
			drop_watch(w);
		else
			close_watch(w);
	}
}

const char *waiters_end(void)
{
	waiters.is_ending = true;
	for (size_t i = 0; i < WAITERS_MAX; i++)
		if (waiters.all[i] != NULL)
			return verb_names[waiters.all[i]->verb];
	return waiters.n_discards > 0 ? "a discard" : NULL;
}

void waiters_print(void)
{
	printf("# status 0:");
	for (size_t i = 0; i < N_VERBS; i++)
		printf(" %lu %s,", waiters.n_zeros[i], verb_names[i]);
	printf(" with %lu gaps and %lu unknown outcomes\n", waiters.n_gaps,
	       waiters.n_unknown);
}

void waiters_finish(void)
{
	for (size_t i = 0; i < WAITERS_MAX; i++)
		if (waiters.all[i] != NULL)
			destroy(waiters.all[i]);
	memset(&waiters, 0, sizeof(waiters));
}
