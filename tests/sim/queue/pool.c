/* SPDX-License-Identifier: MIT */
/* Pools of `ringfs work`: the real core (fs/cli/work/core.h), between a session
 * as the daemon keeps it, and commands with their watchdog. Commands fail, run
 * out of time, leave children behind, and end with 0 when they are told to stop.
 * Pools get signals, are suspended and killed, and have their records refused.
 * Commands survive restarts of their daemon, while their worker may be stalled.
 *
 * The checks go by what the commands really did, never by what the core thinks:
 *
 * - no two commands live at one time for one key, or in one slot;
 * - a key is finished only if its command has succeeded, and was left alone;
 * - in the end nothing is held without a command (random.c). */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "fs/cli/run/lease.h"
#include "fs/cli/work/core.h"
#include "fs/herald/fence.h"
#include "tests/sim/node_minority.h"
#include "tests/sim/queue/queue.h"

#include <utlist.h>

#define AGAIN_US  (20 * MS)	/* while the daemon is away */
#define WATCH_US  (100 * MS)	/* between two reads of the lease */
#define MISHAP_US (12 * SECOND) /* at most, between two of a pool */
#define HOG_US	  (300 * MS)	/* until a hog has eaten all memory */
#define GRACE_US  (500 * MS)	/* between SIGTERM and SIGKILL */

struct task {
	struct pool_job core; /* first */
	struct job *job;
	struct command *command; /* while it is supervised */
	uint32_t note, attempt;
	bool has_begun; /* as the daemon knows it */
	bool has_succeeded;
};

/* The processes of one run. They outlive their task only by a bug. */
struct command {
	struct task *task; /* NULL: nobody follows it */
	struct job *job;
	unsigned slot;
	uint64_t exit_us, gone_us; /* of its first process, and of its last */
	uint64_t begun_us, timeout_us;
	struct lease_reservation reserved; /* by the node's clock */
	enum job_end status;
	enum job_end cause; /* for which the watchdog has interrupted it */
	bool is_signalled;  /* while it ran, by anybody */
	bool is_reaped;
	struct command *prev, *next;
};

/* A request of the daemon, for the pool. */
struct ask {
	struct ring_request req;
	struct ring_op op;
	enum {
		ASK_DUE,
		ASK_SENT,
		ASK_ABANDONED,
		ASK_ANSWERED
	} state;
	bool is_orphan; /* its session is closed */
	bool is_errand; /* it is repeated until it has a result */
	struct sim_pool *pool;
	struct ask *prev, *next;
};

/* One process after the other. */
struct sim_pool {
	struct node *node;
	const char *queue_name;
	uint32_t queue;
	unsigned n_slots;
	uint32_t timer; /* events with another number are void */
	bool is_running;
	struct pool_core core;
	struct command *commands;
	struct ask *asks;
	uint64_t lease_us;  /* by the node's clock */
	uint64_t asked_ms;  /* likewise: when that was read */
	uint64_t stall_us;  /* without a daemon, the worker hangs until then */
	uint64_t retake_us; /* no key is retaken before then */
	uint64_t signal_us; /* when the next signal arrives */
	uint64_t resume_us; /* it is suspended until then */
	uint64_t mishap_us;
	uint64_t send_us; /* the daemon pauses after an error */
	bool may_want;	  /* false from a refusal to the next look */
	bool is_refused;  /* the records of this turn are dropped */
	struct sim_pool *next;
};

static struct {
	struct sim_pool *pools;
	unsigned long n_starts, n_finishes, n_retaken, n_told, n_overdue;
} all;

static const struct lease_reservation unreserved = {UINT64_MAX, UINT64_MAX};

static struct task *task_from(struct pool_job *core)
{
	return (struct task *)core;
}

static uint64_t now_us(void)
{
	return world.sim.now_us;
}

static bool errs(uint32_t once_in)
{
	return crew_manners()->is_erratic && one_in(once_in);
}

#define TELL(p, ...)                                                           \
	pool_hear(&(p)->core, now_us() / MS,                                   \
		  (struct pool_event){.kind = __VA_ARGS__})

static void wake_at(struct sim_pool *p, uint64_t at_us)
{
	post((struct event){.kind = EVENT_POOL,
			    .node = p->node->number,
			    .a = ++p->timer,
			    .data = p},
	     at_us - least(at_us, now_us()));
}

static bool is_served(const struct sim_pool *p)
{
	return p->is_running && pool_is_served(&p->core);
}

/* ---- Commands, and their watchdog ---- */

static void signal_command(struct command *c, uint64_t grace_us)
{
	uint64_t end_us = now_us() + below((uint32_t)grace_us + 1);

	c->gone_us = least(c->gone_us, end_us);
	if (now_us() >= c->exit_us)
		return;
	c->is_signalled = true;
	c->exit_us = least(c->exit_us, one_in(2) ? now_us() : end_us);
	c->status = one_in(2) ? JOB_SUCCEEDED : JOB_SIGNALLED;
}

static void interrupt(struct command *c, enum job_end cause, uint64_t grace_us)
{
	if (c->cause == JOB_END_NONE && now_us() < c->exit_us) {
		c->cause = cause;
		all.n_overdue += cause == JOB_CUT_OFF || cause == JOB_LOST;
	}
	signal_command(c, grace_us);
}

/* Get for how long commands may still run before their SIGTERM. */
static uint64_t time_left_us(const struct sim_pool *p)
{
	uint32_t lease_ms = world.plan.settings.lease_ms;
	uint32_t keep_ms =
		world.grace_ms > lease_ms ? world.grace_ms : lease_ms;
	uint64_t at_us = node_us(p->node) + stop_notice_ms(keep_ms) * MS;

	return p->lease_us - least(p->lease_us, at_us);
}

/* The keys of all commands must be retaken by this deadline, if not earlier. */
static void limit_commands(struct sim_pool *p, struct lease_reservation r)
{
	for (struct command *c = p->commands; c != NULL; c = c->next)
		if (r.term_ms < c->reserved.term_ms)
			c->reserved = r;
}

static void stop_unless_retaken(const struct sim_pool *p, struct command *c)
{
	uint64_t now_ms = node_ms(p->node), kill_ms = c->reserved.kill_ms;

	if (now_ms < c->reserved.term_ms || world.planted == PLANTED_OVERDUE)
		return;
	interrupt(c, JOB_LOST, (kill_ms - least(kill_ms, now_ms)) * MS);
	c->reserved = unreserved;
}

/* This goes on while the pool hangs with its daemon. Returns when it is due. */
static uint64_t watch(struct sim_pool *p)
{
	struct node *n = p->node;
	uint64_t due_us = NEVER_US;

	if (n->state == NODE_UP && is_served(p)) {
		p->asked_ms = node_ms(n);
		p->lease_us =
			node_us(n) + ring_keeps_ms(n->ring, node_ms(n)) * MS;
	}
	for (struct command *c = p->commands, *next = NULL; c; c = next) {
		next = c->next;
		if (time_left_us(p) == 0 && world.planted != PLANTED_UNWATCHED)
			interrupt(c, JOB_CUT_OFF,
				  world.plan.settings.lease_ms * MS / 10);
		stop_unless_retaken(p, c);
		if (now_us() >= c->timeout_us)
			interrupt(c, JOB_LATE, GRACE_US);
		if (c->task == NULL && now_us() >= c->gone_us) {
			DL_DELETE(p->commands, c);
			free(c);
			continue;
		}
		due_us = least(due_us, now_us() + WATCH_US);
		if (time_left_us(p) > 0)
			due_us = least(due_us, now_us() + time_left_us(p));
		if (now_us() < c->gone_us)
			due_us = least(due_us, now_us() < c->exit_us
						       ? c->exit_us
						       : c->gone_us);
	}
	return due_us;
}

static void check_start(const struct sim_pool *p, const struct task *t)
{
	if (t->core.slot == 0 || t->core.slot > p->n_slots)
		broken("%s has the slot %u", t->job->name, t->core.slot);
	for (const struct sim_pool *o = all.pools; o != NULL; o = o->next)
		for (const struct command *c = o->commands; c; c = c->next) {
			if (now_us() >= c->gone_us)
				continue;
			if (c->job == t->job)
				broken("%s has two commands, on %s and on %s",
				       t->job->name, o->node->name,
				       p->node->name);
			if (o == p && c->slot == t->core.slot)
				broken("%s and %s have one slot on %s",
				       c->job->name, t->job->name,
				       p->node->name);
		}
}

static void start_command(struct sim_pool *p, struct task *t)
{
	struct command *c = xcalloc(1, sizeof(*c));
	uint64_t run_us = one_in(3) ? 10 * MS : crew_manners()->run_us;

	if (errs(world.grace_ms > 0
			 ? 2
			 : 4)) /* long enough for a fault to meet it */
		run_us = (world.grace_ms > 0 ? 30 : 10) * SECOND;
	say("%s begins %s in slot %u", p->node->name, t->job->name,
	    t->core.slot);
	check_start(p, t);
	again_on_command(t->job, t->note);
	*c = (struct command){.task = t,
			      .job = t->job,
			      .slot = t->core.slot,
			      .begun_us = now_us(),
			      .reserved = unreserved,
			      .exit_us = now_us() + 1 + below((uint32_t)run_us),
			      .timeout_us = errs(10) ? now_us() + run_us / 2
						     : NEVER_US,
			      .status = errs(5) ? JOB_FAILED : JOB_SUCCEEDED};
	if (crew_fails(p->node, t->job) ||
	    c->slot <= crew_manners()->n_dead_slots) {
		c->status = JOB_FAILED;
		c->exit_us = now_us() + MS;
	}
	if ((t->job->is_endless || t->job->is_hog) &&
	    c->status == JOB_SUCCEEDED)
		c->exit_us = NEVER_US;
	/* One that fails may leave a child, which lives until it is stopped. */
	c->gone_us =
		c->status == JOB_FAILED && one_in(2) ? NEVER_US : c->exit_us;
	DL_APPEND(p->commands, c);
	t->command = c;
	all.n_starts++;
}

/* A signal for all processes is noticed before the end that it causes, but not
 * for a shard that has run for a while: there the core's wait must do. */
static bool is_noticed(const struct sim_pool *p, const struct task *t)
{
	return world.planted != PLANTED_TOLD &&
	       !(p->core.terms.is_spread && p->core.urge == POOL_GO_ON &&
		 p->signal_us != NEVER_US &&
		 now_us() > t->core.since_ms * MS + SECOND);
}

static void reap(struct sim_pool *p, struct task *t)
{
	struct command *c = t->command;

	if (c->cause != JOB_END_NONE)
		TELL(p, POOL_ON_INTERRUPTED, .job = &t->core, .end = c->cause);
	if (!c->is_reaped && now_us() >= c->exit_us) {
		c->is_reaped = true;
		t->has_succeeded =
			c->status == JOB_SUCCEEDED && !c->is_signalled;
		all.n_told += c->status == JOB_SUCCEEDED && c->is_signalled;
		if (c->is_signalled && is_noticed(p, t))
			TELL(p, POOL_ON_TOLD, .job = &t->core);
		TELL(p, POOL_ON_EXITED, .job = &t->core, .end = c->status);
	}
	if (t->core.state == JOB_STOPS && c->is_reaped &&
	    (now_us() >= c->gone_us || world.planted == PLANTED_HASTY))
		TELL(p, POOL_ON_STOPPED, .job = &t->core);
}

/* ---- The session ---- */

static void on_answer(struct ring_request *req)
{
	struct ask *a = req->data;

	a->state = ASK_ANSWERED;
	wake_at(a->pool, 0);
}

static struct ask *add_ask(struct sim_pool *p, struct ring_op op)
{
	struct ask *a = xcalloc(1, sizeof(*a));

	if (world.planted == PLANTED_UNRESERVED)
		op.args.is_unsupervised =
			op.type == RING_TAKE || op.type == RING_NEXT;
	*a = (struct ask){.op = op, .pool = p};
	DL_APPEND(p->asks, a);
	return a;
}

static void drop_ask(struct sim_pool *p, struct ask *a)
{
	/* NOLINTNEXTLINE(clang-analyzer-core.NullDereference): a is listed */
	DL_DELETE(p->asks, a);
	free(a);
}

static struct ring_op op_on(const struct job *job, uint64_t token,
			    enum ring_op_type type)
{
	struct ring_op op = job_op(job, type);

	op.token = token;
	return op;
}

/* Do what the last close does for a key. */
static void give_back(struct sim_pool *p, const struct job *job, uint64_t token,
		      bool has_begun)
{
	struct ask *a = add_ask(
		p, op_on(job, token, has_begun ? RING_GIVE : RING_RETURN));

	a->is_orphan = a->is_errand = true;
	a->op.args.is_implicit = true;
	if (!has_begun)
		return;
	a->op.args.outcome = RING_OUTCOME_WORKER_DIED;
	a->op.args.cause = RING_CAUSE_WORKER_DIED;
	a->op.note = RING_ERROR_WORKER;
	a->op.note_len = sizeof(RING_ERROR_WORKER) - 1;
}

static const struct ring_key *key_of(const struct sim_pool *p,
				     const struct job *job, uint64_t token)
{
	const struct ring_key *key = ring_find_id(p->node->ring, job->id);

	return key != NULL && key->token == token && ring_key_is_running(key)
		       ? key
		       : NULL;
}

static void destroy_task(struct task *t)
{
	if (t->command != NULL)
		t->command->task = NULL;
	free(t);
}

static struct pool_job core_job_of(const struct ring_key *key)
{
	return (struct pool_job){
		.key = job_of(key)->name,
		.token = key->token,
		.n_failed = key->attempts,
		.is_suspect = ring_cause_is_crash(ring_key_verdict(key).cause)};
}

static void on_key(struct sim_pool *p, const struct ring_key *key)
{
	struct task *t = xcalloc(1, sizeof(*t));

	t->job = job_of(key);
	t->core = core_job_of(key);
	t->attempt = ring_key_attempt(key);
	t->note = note_number_of(key->note, key->note_len);
	snprintf(t->core.life, sizeof(t->core.life), "%llu/%llu",
		 (unsigned long long)key->id,
		 (unsigned long long)ring_key_submission(key));
	struct pool_job *adrift = pool_match_adrift_job(&p->core, &t->core);

	if (adrift == NULL) {
		TELL(p, POOL_ON_TAKEN, .job = &t->core);
		return;
	}
	destroy_task(t);
	adrift->token = key->token;
	if (task_from(adrift)->command != NULL)
		task_from(adrift)->command->reserved = unreserved;
	task_from(adrift)->attempt = ring_key_attempt(key);
	all.n_retaken++;
	TELL(p, POOL_ON_RETAKEN, .job = adrift, .n_failed = key->attempts);
}

static void hear_take(struct sim_pool *p, const struct ask *a)
{
	const struct ring_key *key = ring_find_id(p->node->ring, a->op.got_id);

	if (key == NULL || key_of(p, job_of(key), a->op.got_token) == NULL)
		return;
	if (a->is_orphan)
		give_back(p, job_of(key), key->token, false);
	else
		on_key(p, key);
}

static void hear_verdict(struct sim_pool *p, const struct ask *a, int rc)
{
	struct pool_job *job = pool_job_by_token(&p->core, a->op.token);
	const struct ring_key *key = ring_find_id(p->node->ring, a->op.id);

	/* The daemon gives back a key whose release was called off. */
	if (a->op.type == RING_LET && rc == -ENOENT && key != NULL &&
	    key_of(p, job_of(key), a->op.token) != NULL) {
		struct ask *errand =
			add_ask(p, op_on(job_of(key), key->token, RING_GIVE));

		errand->is_orphan = errand->is_errand = true;
		errand->op.args.is_excused = true;
	}
	if (job != NULL)
		TELL(p, POOL_ON_SETTLED, .job = job, .rc = rc,
		     .is_parked = key != NULL && key->state == RING_PARKED);
}

static void hear_answers(struct sim_pool *p)
{
	for (struct ask *a = p->asks, *next = NULL; a != NULL; a = next) {
		int rc = a->req.rc != 0 ? a->req.rc : a->op.rc;
		bool takes = a->op.type == RING_NEXT || a->op.type == RING_TAKE;

		next = a->next;
		if (a->state != ASK_ANSWERED)
			continue;
		if (rc != 0 && rc != -EINTR && (takes || a->is_errand))
			p->send_us = now_us() + AGAIN_US;
		if (a->is_errand && a->req.rc != 0) {
			a->state = ASK_DUE;
			continue;
		}
		if (takes && rc == 0)
			hear_take(p, a);
		else if (!takes && !a->is_orphan)
			hear_verdict(p, a, rc);
		drop_ask(p, a);
	}
}

/* Tell the pool what others have done to its keys, and to its queue. */
static void review(struct sim_pool *p)
{
	const struct ring_queue *q = ring_queue_id(p->node->ring, p->queue);
	struct pool_terms *terms = &p->core.terms;

	for (struct pool_job *j = p->core.jobs, *next = NULL; j; j = next) {
		const struct ring_key *key =
			key_of(p, task_from(j)->job, j->token);

		next = j->next;
		if (j->is_adrift || j->state > JOB_RUNS ||
		    j->state == JOB_RETURNS)
			continue;
		if (key == NULL)
			TELL(p, POOL_ON_LOST, .job = j);
		else if (key->state == RING_RELEASING)
			TELL(p, POOL_ON_RELEASED, .job = j,
			     .end = key->flags & RING_FLAG_CANCELLED
					    ? JOB_CANCELLED
					    : JOB_MOVED);
	}
	if (q == NULL)
		return;
	terms->is_spread = q->policy[RING_POLICY_SPREAD] != RING_SPREAD_NONE;
	terms->max_attempts = p->queue == RING_TOP
				      ? world.plan.settings.max_attempts
				      : q->policy[RING_POLICY_ATTEMPTS];
	terms->n_waiting = 4 * (size_t)q->n_waiting; /* queues are short here */
	terms->n_ahead = terms->is_spread ? 0 : 3 * p->n_slots;
}

static unsigned n_wanted(const struct sim_pool *p)
{
	unsigned n = 0;

	for (const struct ask *a = p->asks; a != NULL; a = a->next)
		n += a->op.type == RING_NEXT && a->state == ASK_SENT;
	return n;
}

static void want_none(struct sim_pool *p)
{
	for (struct ask *a = p->asks; a != NULL; a = a->next) {
		if (a->op.type != RING_NEXT || a->state != ASK_SENT)
			continue;
		a->state = ASK_ABANDONED;
		ring_abandon(p->node->ring, &a->req);
	}
}

/* At the top level a worker takes what is listed, one key at a time. */
static void take_listed(struct sim_pool *p)
{
	const struct ring *r = p->node->ring;
	size_t n = 0;
	uint64_t *ids = ring_list(r, RING_VIEW_RECOVER, &n);

	for (size_t i = 0; i < n && p->asks == NULL; i++) {
		const struct ring_key *key = ring_find_id(r, ids[i]);
		const struct pool_job job = core_job_of(key);

		if (ring_shows(r, key, RING_VIEW_RECOVER) &&
		    !pool_would_defer(&p->core, &job) &&
		    pool_job_adrift(&p->core, key->name) == NULL)
			add_ask(p, op_on(job_of(key), key->token, RING_TAKE));
	}
	free(ids);
}

static void send_asks(struct sim_pool *p)
{
	size_t room = is_served(p) && p->may_want ? pool_n_wanted(&p->core) : 0;

	if (n_wanted(p) > room &&
	    (room == 0 || pool_prefetch_depth(&p->core) == 0))
		want_none(p);
	if (now_us() < p->send_us)
		return;
	if (p->queue == RING_TOP && room > 0)
		take_listed(p);
	if (p->queue == RING_TOP)
		ring_set_workers(p->node->ring, node_ms(p->node),
				 room > 0 && p->asks == NULL);
	for (size_t n = n_wanted(p); n < room && p->queue != RING_TOP; n++)
		add_ask(p, (struct ring_op){.type = RING_NEXT,
					    .name = "",
					    .args.queue = p->queue});
	for (struct ask *a = p->asks; a != NULL; a = a->next) {
		if (a->state != ASK_DUE)
			continue;
		a->state = ASK_SENT;
		a->req = (struct ring_request){
			.ops = &a->op, .n_ops = 1, .cb = on_answer, .data = a};
		model_ask(p->node, &a->req);
	}
}

/* ---- The wishes of the core ---- */

static void start(struct sim_pool *p, struct task *t)
{
	if (time_left_us(p) == 0 || errs(30)) {
		TELL(p, POOL_ON_DEFERRED, .job = &t->core);
		return;
	}
	t->has_begun = true;
	if (errs(200)) {
		TELL(p, POOL_ON_STARTED, .job = &t->core, .rc = -ENOENT);
		return;
	}
	start_command(p, t);
	TELL(p, POOL_ON_STARTED, .job = &t->core);
}

static void settle(struct sim_pool *p, struct task *t, enum job_verdict verdict)
{
	static const enum ring_op_type types[] = {
		[JOB_FINISH] = RING_KEEP,   [JOB_GIVE] = RING_GIVE,
		[JOB_PARK] = RING_PARK,	    [JOB_DECLINE] = RING_GIVE,
		[JOB_RETURN] = RING_RETURN, [JOB_LET] = RING_LET};
	struct ring_op op = op_on(t->job, t->core.token, types[verdict]);
	bool is_cut_off = t->core.end == JOB_CUT_OFF;

	if (verdict == JOB_FINISH && !t->has_succeeded)
		broken("%s is finished, and its command has not succeeded",
		       t->job->name);
	all.n_finishes += verdict == JOB_FINISH;
	op.args.is_excused = verdict == JOB_DECLINE;
	if (verdict == JOB_GIVE || verdict == JOB_PARK) {
		op.args.outcome = RING_OUTCOME_FAILED;
		op.args.blame = (uint8_t)t->core.blame;
		op.note = is_cut_off ? RING_ERROR_LEASE : "failed";
		op.args.cause = is_cut_off ? RING_CAUSE_LEASE_LOST : 0;
		op.note_len = (uint32_t)strlen(op.note);
	}
	op.args.is_spent = verdict == JOB_PARK && p->core.config.attempts > 1;
	p->is_refused |= one_in(10);
	if (!p->is_refused || one_in(2))
		add_ask(p, op);
}

static void retake(struct sim_pool *p, struct task *t)
{
	const struct ring_key *key = ring_find_id(p->node->ring, t->job->id);
	bool is_reserved =
		key != NULL && ring_is_restarting(p->node->ring, key);

	if (is_reserved &&
	    ring_key_attempt(key) > t->attempt + 1) /* for a later command */
		TELL(p, POOL_ON_LOST, .job = &t->core);
	else
		TELL(p, is_reserved ? POOL_ON_RESERVED : POOL_ON_UNRESERVED,
		     .job = &t->core);
	if (key == NULL || !t->core.is_adrift || now_us() < p->retake_us)
		return;
	p->retake_us = now_us() + crew_manners()->retake_us;
	add_ask(p, op_on(t->job, key->token, RING_TAKE));
}

static void grant(struct sim_pool *p, const struct pool_wish *wish)
{
	struct task *t = task_from(wish->job);

	switch (wish->kind) {
	case POOL_WISH_START:
		start(p, t);
		break;
	case POOL_WISH_STOP:
		if (t->command != NULL)
			interrupt(t->command, JOB_TOLD, GRACE_US);
		break;
	case POOL_WISH_FLUSH:
		if (t->command != NULL)
			t->command->task = NULL;
		t->command = NULL;
		break;
	case POOL_WISH_SETTLE:
		settle(p, t, t->core.verdict);
		break;
	case POOL_WISH_RETURN:
		settle(p, t, JOB_RETURN);
		break;
	case POOL_WISH_RETAKE:
		retake(p, t);
		break;
	case POOL_WISH_FORGET:
		/* The session still has the key, until it is closed. */
		if (!t->core.is_adrift && p->core.urge >= POOL_HURRY)
			give_back(p, t->job, t->core.token, t->has_begun);
		destroy_task(t);
		break;
	case POOL_WISH_LOOK:
		p->may_want = true;
		break;
	case POOL_WISH_BARRED:
	case POOL_WISH_UNBARRED:
	case POOL_WISH_SAY:
	case POOL_WISH_GIVEN:
	case POOL_WISH_PARKED:
		break;
	}
}

static void grant_all(struct sim_pool *p)
{
	struct pool_wish wish;

	while (pool_next_wish(&p->core, &wish))
		grant(p, &wish);
	if (p->is_refused && world.planted != PLANTED_UNSURE) {
		p->may_want = false;
		TELL(p, POOL_ON_REFUSED, .rc = -ENOSPC);
		TELL(p, POOL_ON_UNSURE, .rc = -ENOSPC);
	}
	p->is_refused = false;
	while (pool_next_wish(&p->core, &wish))
		grant(p, &wish);
}

static void reap_all(struct sim_pool *p)
{
	for (struct pool_job *j = p->core.jobs; j != NULL; j = j->next) {
		if (j->state == JOB_RUNS || j->state == JOB_STOPS)
			reap(p, task_from(j));
		if (j->state == JOB_FLUSHES && task_from(j)->command == NULL)
			TELL(p, POOL_ON_FLUSHED, .job = j);
	}
}

/* ---- The life of a process ---- */

static void begin(struct sim_pool *p)
{
	static char names[][2] = {"a", "b", "c", "d"};
	static char *const values[] = {names[0], names[1], names[2], names[3]};
	const struct manners *m = crew_manners();
	bool has_values = (m->has_slots || m->is_erratic) &&
			  p->n_slots <= sizeof(values) / sizeof(*values);

	pool_core_init(
		&p->core,
		&(struct pool_config){.n_slots = p->n_slots,
				      .values = has_values ? values : NULL,
				      .attempts = m->is_erratic ? below(4)
								: m->attempts,
				      .look_ms = 30000,
				      .is_patient = true,
				      .is_wary = one_in(4)},
		now_us() / MS);
	p->core.terms = (struct pool_terms){.stop_ms = GRACE_US / MS,
					    .rejoin_ms = 3000,
					    .short_ms = 50,
					    .ahead_ms = 100};
	p->is_running = p->may_want = true;
	p->signal_us = NEVER_US;
	p->mishap_us = now_us() + below(MISHAP_US);
}

/* If it is killed, so are its commands, and then the session is closed. */
static void end(struct sim_pool *p)
{
	bool has_session = is_served(p) && p->node->state != NODE_OFF;

	for (struct command *c = p->commands; c != NULL; c = c->next)
		signal_command(c, 0);
	if (has_session)
		want_none(p);
	for (struct ask *a = p->asks; a != NULL; a = a->next)
		a->is_orphan = true;
	for (struct pool_job *j = p->core.jobs, *next = NULL; j; j = next) {
		next = j->next;
		if (has_session && !j->is_adrift)
			give_back(p, task_from(j)->job, j->token,
				  task_from(j)->has_begun);
		destroy_task(task_from(j));
	}
	pool_core_finish(&p->core);
	p->is_running = false;
}

static void have_mishap(struct sim_pool *p)
{
	uint32_t which = below(4);

	p->mishap_us = now_us() + below(MISHAP_US);
	say("a pool of %s on %s %s", p->queue_name, p->node->name,
	    (const char *[]){"is killed", "is suspended", "gets SIGTERM",
			     "gets SIGTERM with its commands"}[which]);
	if (which == 0)
		end(p);
	else if (which == 1)
		p->resume_us = now_us() + below(2 * SECOND);
	else if (p->signal_us == NEVER_US)
		p->signal_us = now_us() + below(POOL_SIGNAL_DELAY_MS * MS / 2);
	for (struct command *c = p->commands; c && which == 3; c = c->next)
		if (now_us() < c->exit_us)
			signal_command(c, GRACE_US);
}

/* A second signal follows the first. */
static void hear_signal(struct sim_pool *p)
{
	if (now_us() < p->signal_us)
		return;
	p->signal_us =
		p->core.urge < POOL_END ? now_us() + below(SECOND) : NEVER_US;
	TELL(p, POOL_ON_URGED,
	     .urge = p->core.urge < POOL_END ? POOL_END : POOL_HURRY);
}

/* Open a session if the daemon is ready, or hear that it stops. */
static void connect_pool(struct sim_pool *p)
{
	struct node *n = p->node;
	const struct ring_queue *q =
		p->queue_name != NULL ? ring_queue(n->ring, p->queue_name)
				      : ring_queue_id(n->ring, RING_TOP);
	struct ring_status status;

	ring_status(n->ring, &status);
	if (status.health == RING_STOPPING && is_served(p))
		TELL(p, POOL_ON_STOPPING);
	if (q == NULL ||
	    (status.health != RING_READY && status.health != RING_FULL))
		return;
	p->queue = q->id;
	if (!p->is_running)
		begin(p);
	if (p->core.state != POOL_WAITS)
		return;
	TELL(p, POOL_ON_SERVED);
	if (world.planted == PLANTED_HURRIED)
		limit_commands(p,
			       (struct lease_reservation){node_ms(n) + 3500,
							  node_ms(n) + 4000});
}

static void advance(struct sim_pool *p)
{
	do {
		reap_all(p);
		hear_signal(p);
		grant_all(p);
		reap_all(p); /* for the jobs that were just flushed */
		grant_all(p);
		pool_step(&p->core, now_us() / MS,
			  now_us() < p->resume_us ? POOL_SUSPENDED : POOL_FREE);
		grant_all(p);
	} while (p->core.due_ms == 0);
	if (pool_is_over(&p->core))
		end(p);
}

/* Get when the process has something to do. */
static uint64_t due_of(const struct sim_pool *p)
{
	uint64_t due_us = least(p->signal_us, p->core.due_ms * MS);

	if (crew_manners()->is_erratic)
		due_us = least(due_us, p->mishap_us);
	return now_us() < p->resume_us ? least(due_us, p->resume_us) : due_us;
}

void pools_run(const struct event *e)
{
	struct sim_pool *p = e->data;
	struct node *n = p->node;

	if (e->a != p->timer)
		return;
	bool is_stalled =
		p->is_running && !is_served(p) && now_us() < p->stall_us;
	bool is_up = n->state == NODE_UP && n->upgrade_us == 0 &&
		     !ring_is_behind(n->ring) && !is_stalled;

	world.now = n;
	if (is_up) {
		ring_check(n->ring, node_ms(n));
		connect_pool(p);
	}
	watch(p);
	if (is_up && p->is_running && now_us() >= p->mishap_us &&
	    crew_manners()->is_erratic)
		have_mishap(p);
	if (is_up)
		hear_answers(p);
	if (is_up && is_served(p)) {
		reap_all(p);
		review(p);
	}
	/* Else it hangs with its daemon. */
	if (p->is_running && !is_stalled && (is_up || !is_served(p)))
		advance(p);
	uint64_t due_us = watch(p);

	if (is_up && is_served(p) && now_us() >= p->send_us &&
	    p->queue != RING_TOP)
		wake_at(p, least(due_us, due_of(p)));
	else
		wake_at(p, least(due_us, now_us() + AGAIN_US));
	if (is_up) {
		send_asks(p);
		node_turn(n);
		check_node(n);
	}
	world.now = NULL;
}

/* ---- For the world ---- */

void pools_add(struct node *n, const char *queue, unsigned n_slots)
{
	struct sim_pool *p = xcalloc(1, sizeof(*p));

	*p = (struct sim_pool){
		.node = n, .queue_name = queue, .n_slots = n_slots};
	LL_PREPEND(all.pools, p);
	wake_at(p, 0);
}

void pools_on_change(const struct node *n, const struct ring_change *c)
{
	for (struct sim_pool *p = all.pools; p != NULL; p = p->next)
		if (p->node == n && p->queue == c->key->queue && is_served(p) &&
		    p->core.jobs != NULL)
			wake_at(p, 0);
}

void pools_on_upgrade(const struct node *n)
{
	for (struct sim_pool *p = all.pools; p != NULL; p = p->next) {
		if (p->node != n)
			continue;
		want_none(p);
		wake_at(p, 0);
	}
}

void pools_stall(const struct node *n, uint64_t us)
{
	for (struct sim_pool *p = all.pools; p != NULL; p = p->next)
		if (p->node == n)
			p->stall_us = now_us() + us;
}

unsigned long pools_n_overdue(void)
{
	return all.n_overdue;
}

static void drop_asks(struct sim_pool *p)
{
	while (p->asks != NULL)
		drop_ask(p, p->asks);
}

/* A herald reports a death only when the commands have ended. Without one, they
 * go on while the lease lasts, as they do within a restart grace. */
void pools_on_end(const struct node *n, enum end how)
{
	bool is_reported =
		world.grace_ms == 0 &&
		(how == END_TERM || (how == END_KILL && !n->has_no_herald));

	for (struct sim_pool *p = all.pools; p != NULL; p = p->next) {
		if (p->node != n)
			continue;
		for (struct command *c = p->commands; c && is_reported;
		     c = c->next)
			interrupt(c, JOB_NODE_STOPS, 0);
		if (how == END_POWER && p->is_running)
			end(p);
		if (how == END_TERM && is_served(p) && world.grace_ms == 0)
			TELL(p, POOL_ON_STOPPING);
		p->core.terms.grace_ms = world.grace_ms;
		/* Without a restart grace a real worker exits. Random faults let
		 * it wait anyway, to exercise more retakes. */
		if (world.grace_ms == 0 && !one_in(8) && !minority_has(n))
			p->core.terms.grace_ms = 10000;
		if (world.grace_ms > 0 && errs(3))
			p->stall_us = now_us() + below(2 * world.grace_ms) * MS;
		limit_commands(
			p, lease_reservation(p->asked_ms,
					     ring_reserve_ms(world.grace_ms)));
		if (is_served(p)) {
			reap_all(p);
			TELL(p, POOL_ON_GONE);
			grant_all(p);
		}
		drop_asks(p);
		wake_at(p, 0);
	}
}

unsigned pools_n_waiting(const struct node *n, uint32_t queue)
{
	unsigned count = 0;

	for (const struct sim_pool *p = all.pools; p != NULL; p = p->next)
		count += p->node == n && p->queue == queue ? n_wanted(p) : 0;
	return count;
}

unsigned pools_n_running(const struct node *n, uint32_t queue)
{
	size_t count = 0;

	for (const struct sim_pool *p = all.pools; p != NULL; p = p->next)
		if (p->node == n && p->queue == queue && p->is_running)
			count += pool_n_busy(&p->core);
	return (unsigned)count;
}

bool pools_have(const struct job *job)
{
	for (const struct sim_pool *p = all.pools; p != NULL; p = p->next)
		for (const struct command *c = p->commands; c; c = c->next)
			if (c->job == job && now_us() < c->gone_us)
				return true;
	return false;
}

bool pools_have_hog(const struct node *n)
{
	for (const struct sim_pool *p = all.pools; p != NULL; p = p->next)
		for (const struct command *c = p->commands; c; c = c->next)
			if (p->node == n && c->job->is_hog &&
			    now_us() >= c->begun_us + HOG_US &&
			    now_us() < c->exit_us)
				return true;
	return false;
}

bool pools_are_busy(void *node)
{
	for (const struct sim_pool *p = all.pools; p != NULL; p = p->next)
		if (p->node == node && p->commands != NULL)
			return true;
	return false;
}

bool pools_work_on(void *node, const struct ring_key *key)
{
	for (const struct sim_pool *p = all.pools; p != NULL; p = p->next)
		if (p->node == node && p->is_running &&
		    pool_job_by_token(&p->core, key->token) != NULL)
			return true;
	return false;
}

void pools_print(void)
{
	printf("# pools: %lu commands, %lu finishes, %lu told to stop and 0, "
	       "%lu keys taken again\n",
	       all.n_starts, all.n_finishes, all.n_told, all.n_retaken);
}

void pools_finish(void)
{
	for (struct sim_pool *p = all.pools, *next = NULL; p; p = next) {
		next = p->next;
		p->core.state = POOL_GONE; /* the nodes are closed */
		if (p->is_running)
			end(p);
		drop_asks(p);
		for (struct command *c = p->commands, *c2 = NULL; c; c = c2) {
			c2 = c->next;
			free(c);
		}
		free(p);
	}
	memset(&all, 0, sizeof(all));
}
