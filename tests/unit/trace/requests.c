/* SPDX-License-Identifier: MIT */
/* The requests in a random log. Most fit the state of their key, so that keys get
 * far. The others must be refused in the same way by every release. */
#include <string.h>

#include "gossip/base/duration.h"
#include "tests/unit/trace/trace.h"

#define BROKEN_NODE 1
#define NAME_SIZE   16
#define TEXT(s)	    ((struct ring_bytes){s, sizeof(s) - 1})

struct request {
	uint32_t node;
	struct ring_op op;
	char name[NAME_SIZE], after[2 * NAME_SIZE];
};

static bool is_supported(const struct trace *t, enum ring_op_type type,
			 const struct ring_args *args)
{
	return machine_op_level(type, args) <= machine_level(t->machine);
}

/* Set an argument if the current level has it. The log therefore also depends on
 * the level of each argument. */
#define SET(t, op, member, value)                                              \
	do {                                                                   \
		struct ring_args args_ = (op)->args;                           \
		args_.member = (value);                                        \
		if (is_supported(t, (op)->type, &args_))                       \
			(op)->args = args_;                                    \
	} while (0)

static void put_ops(struct trace *t, uint32_t node, const struct ring_op *ops,
		    size_t n_ops)
{
	const struct ring_node *n = machine_node(t->machine, node);
	struct machine_origin origin = {
		.id = n->id, .boot = n->boot, .epoch = n->epoch};

	if (!is_supported(t, ops->type, &ops->args))
		return;
	if (t->seqs[node] == 0 || !one_in(t, 100)) /* otherwise a repeat */
		t->seqs[node]++;
	origin.seq = t->seqs[node];
	origin.floor = origin.seq - below(t, 2);
	if (one_in(t, 50))
		origin.expires_ms = t->now_ms - below(t, 2);
	machine_put_request(&t->entry, &origin, ops, n_ops);
}

/* ---- Names ---- */

static void pick_name(struct trace *t, char prefix, uint32_t n,
		      char out[NAME_SIZE])
{
	(void)snprintf(out, NAME_SIZE, "%c%u", prefix, below(t, n));
}

static uint32_t pick_queue(struct trace *t)
{
	char name[NAME_SIZE];

	pick_name(t, 'q', t->n_queues, name);
	const struct ring_queue *q = machine_queue(t->machine, name);

	/* `map` marks a queue that it has created before it submits keys. */
	if (q != NULL && !q->expires && uses(t, TRACE_NAMED_BATCHES, 1) &&
	    !one_in(t, 30))
		return RING_TOP;
	return q == NULL || uses(t, TRACE_TOP, 2) ? RING_TOP : q->id;
}

static const struct ring_key *pick_key_in(struct trace *t, uint32_t queue,
					  char name[NAME_SIZE])
{
	pick_name(t, 'k', t->n_names, name);
	return machine_find_in(t->machine, queue, name, strlen(name));
}

const struct ring_key *requests_pick_key(struct trace *t)
{
	char name[NAME_SIZE];

	return pick_key_in(t, pick_queue(t), name);
}

const struct ring_election *requests_pick_election(struct trace *t)
{
	char name[NAME_SIZE];

	pick_name(t, 'e', t->n_names, name);
	return machine_election(t->machine, name, strlen(name));
}

/* Write K, /K, Q/K or Q/. Returns its size, including the NUL. */
static size_t pick_dependency(struct trace *t, char out[NAME_SIZE])
{
	uint8_t queue = (uint8_t)below(t, t->n_queues);
	uint8_t key = (uint8_t)below(t, t->n_names);

	if (one_in(t, 3))
		(void)snprintf(out, NAME_SIZE, "q%u/", queue);
	else if (one_in(t, 2))
		(void)snprintf(out, NAME_SIZE, "q%u/k%u", queue, key);
	else
		(void)snprintf(out, NAME_SIZE, "%sk%u",
			       uses(t, TRACE_TOP, 3) ? "/" : "", key);
	return strlen(out) + 1;
}

/* ---- Arguments of operations on keys ---- */

static void add_note(struct trace *t, struct ring_op *op)
{
	static const char zeros[65536];

	op->note = zeros;
	op->note_len = below(t, t->crowd == TRACE_CROWD_BYTES ? 65536 : 100);
	/* No daemon sets this flag at the top level, where 1.1.0 would keep it. */
	if ((op->args.queue != RING_TOP || t->last_level >= 4) && one_in(t, 6))
		SET(t, op, flags, RING_FLAG_PARTIAL);
}

static void add_attributes(struct trace *t, struct request *r)
{
	struct ring_op *op = &r->op;
	struct ring_bytes after = {r->after, 0};

	if (op->args.queue != RING_TOP && one_in(t, 4))
		SET(t, op, priority, (int16_t)((int)below(t, 5) - 2));
	if (op->args.queue != RING_TOP && t->features & TRACE_GROUPS)
		SET(t, op, group, ((struct ring_bytes){"gg", below(t, 3)}));
	if (uses(t, TRACE_TIMES, 3)) {
		uint64_t base_us = one_in(t, 2) ? INSTANT_RELATIVE : t->wall_us;

		SET(t, op, at_us, base_us + below(t, 5000000));
	}
	for (int i = 0; i < 2 && uses(t, TRACE_DEPENDENCIES, 2); i++)
		after.len += pick_dependency(t, r->after + after.len);
	SET(t, op, after, after);
	if (one_in(t, 8))
		SET(t, op, item, TEXT("an/item"));
	if (op->type == RING_SET || one_in(t, 8))
		SET(t, op, sets, ONE_OF(t, 1, 2, 2, 2, 4, 4, 7, 8));
	if (machine_level(t->machine) >= 4 && one_in(t, 6))
		op->args.sets = ONE_OF(t, RING_SETS_GROUP, RING_SETS_AGAIN);
}

static void add_creation(struct trace *t, struct ring_op *op)
{
	if (uses(t, TRACE_ONCE, 4))
		SET(t, op, flags, RING_FLAG_ONCE);
	SET(t, op, is_complete, !one_in(t, 5));
	if (uses(t, TRACE_INCOMPLETE_KEYS, 2))
		op->args.is_complete = false;
	SET(t, op, is_again, uses(t, TRACE_RESUBMISSIONS, 1) && !one_in(t, 4));
	SET(t, op, is_exclusive, one_in(t, 10));
	SET(t, op, retain_s, uses(t, TRACE_ONCE, 4) ? 60 : 0);
	SET(t, op, is_batch_item, t->index % 3 == 0);
	if (uses(t, TRACE_NAMED_BATCHES, 1))
		SET(t, op, is_batch_item, !one_in(t, 40));
}

static void add_failure(struct trace *t, struct ring_op *op)
{
	static const char *const errors[] = {"", RING_ERROR_WORKER, "no",
					     "bad"};

	op->note = errors[ONE_OF(t, 0, 1, 2, 2, 2, 2, 3, 3)];
	op->note_len = strlen(op->note);
	SET(t, op, status,
	    (int16_t)((int)ONE_OF(t, 0, 9, 10, 10, 84, 136) - 9));
	SET(t, op, is_excused, one_in(t, 8));
	SET(t, op, is_sole, one_in(t, 2));
	SET(t, op, is_spent, one_in(t, 2));
	if (one_in(t, 4))
		SET(t, op, outcome,
		    ONE_OF(t, RING_OUTCOME_TIMEOUT, RING_OUTCOME_WORKER_DIED));
	if (one_in(t, 3))
		SET(t, op, cause, below(t, RING_CAUSE_WORKER_DIED + 1));
	if (uses(t, TRACE_HUNG_JOBS, 2)) {
		SET(t, op, outcome, RING_OUTCOME_TIMEOUT);
		SET(t, op, cause, RING_CAUSE_TIMEOUT);
	}
	if (one_in(t, 8))
		SET(t, op, blame, below(t, 3));
	if (one_in(t, 4))
		SET(t, op, stderr_tail, TEXT("last words"));
	SET(t, op, is_note_refused, t->index % 7 == 0);
	SET(t, op, disk, t->index % 7 == 0 ? t->index % 4 : 0);
}

static void add_result(struct trace *t, struct ring_op *op,
		       const struct ring_key *key)
{
	if (one_in(t, 8))
		SET(t, op, outcome, RING_OUTCOME_SKIPPED);
	if (one_in(t, 3))
		SET(t, op, output, TEXT("output"));
	SET(t, op, is_silent, one_in(t, 4));
	SET(t, op, retain_s, uses(t, TRACE_ONCE, 3) ? 60 : 0);
	SET(t, op, n_submissions, ring_key_n_submissions(key) - one_in(t, 4));
	if (op->type != RING_FINISH)
		return;
	SET(t, op, is_forced, op->args.n_submissions > 0 && one_in(t, 4));
	SET(t, op, is_unlink, one_in(t, 3));
	SET(t, op, stops_worker, op->args.is_forced && t->index % 2 == 0);
}

static void add_level_12_arguments(struct trace *t, struct ring_op *op,
				   const struct ring_key *key)
{
	if (op->type == RING_NOTE && one_in(t, 2))
		SET(t, op, kept_len,
		    ONE_OF(t, key->note_len, key->note_len, key->note_len / 2,
			   key->note_len + 1));
	if (op->type == RING_LET && one_in(t, 2))
		SET(t, op, receiver, 1 + below(t, TRACE_NODES + 1));
	if (op->type == RING_PARK)
		SET(t, op, is_implicit, one_in(t, 3));
}

static void add_arguments(struct trace *t, struct request *r)
{
	struct ring_op *op = &r->op;

	if (machine_op_is(op->type, OP_STORES))
		add_note(t, op);
	if (machine_op_is(op->type, OP_CREATES))
		add_creation(t, op);
	if (machine_op_is(op->type, OP_ERROR))
		add_failure(t, op);
	if (op->type == RING_SUBMIT || op->type == RING_SET)
		add_attributes(t, r);
	if (op->type == RING_TAKE) {
		SET(t, op, is_unsupervised, one_in(t, 4));
		SET(t, op, is_kept, t->index % 3 == 0);
	}
	if (op->type == RING_GIVE || op->type == RING_RETURN ||
	    (op->type == RING_LET && t->last_level >= 7))
		SET(t, op, is_implicit, one_in(t, 4));
	if (one_in(t, 8)) {
		SET(t, op, fingerprint, TEXT("files"));
		SET(t, op, changed_files, below(t, 8));
	}
}

/* ---- Operations on keys ---- */

static enum ring_op_type next_for_running(struct trace *t,
					  const struct ring_key *key)
{
	if (key->flags & RING_FLAG_UNBEGUN && !one_in(t, 4))
		return RING_BEGIN;
	if (key->state == RING_RELEASING && one_in(t, 2))
		return RING_LET;
	if (key->holder == BROKEN_NODE && t->features & TRACE_BROKEN_NODE)
		return ONE_OF(t, RING_GIVE, RING_GIVE, RING_GIVE, RING_GIVE,
			      RING_NOTE, RING_NOTE, RING_PARK);
	if (uses(t, TRACE_HUNG_JOBS, 2))
		return RING_GIVE;
	if (uses(t, TRACE_BROKEN_NODE, 2))
		return RING_FINISH;
	return ONE_OF(t, RING_KEEP, RING_KEEP, RING_FINISH, RING_FINISH,
		      RING_GIVE, RING_GIVE, RING_GIVE, RING_NOTE, RING_RETURN,
		      RING_SET, RING_PARK);
}

static enum ring_op_type next_for(struct trace *t, const struct ring_key *key)
{
	if (uses(t, TRACE_ANY_OPERATION, 4) || one_in(t, 40))
		return one_in(t, 3) ? ONE_OF(t, RING_CANCEL, RING_CANCEL,
					     RING_EDIT, RING_BEGIN)
				    : 1 + below(t, RING_CANCEL);
	if (uses(t, TRACE_RESUBMISSIONS, 5))
		return RING_SUBMIT;
	if (t->last_level >= 12 && ring_key_is_incomplete(key) && one_in(t, 6))
		return RING_CLAIM;
	if (t->last_level >= 12 && key->state == RING_OFFERED && one_in(t, 12))
		return RING_EDIT;
	if (key->submitting && ring_key_first_token(key) != key->id &&
	    uses(t, TRACE_INCOMPLETE_KEYS, 2))
		return RING_SET;
	if (ring_key_is_incomplete(key) && uses(t, TRACE_INCOMPLETE_KEYS, 2))
		return ONE_OF(t, RING_SUBMIT, RING_SUBMIT, RING_SUBMIT,
			      RING_SUBMIT, RING_PARK, RING_PARK, RING_SET,
			      RING_CANCEL);
	if (key->submitting)
		return ONE_OF(t, RING_OFFER, RING_OFFER, RING_OFFER, RING_NOTE,
			      RING_SET, RING_FINISH, RING_PARK);
	if (ring_key_is_running(key))
		return next_for_running(t, key);
	if (key->state == RING_PARKED || key->state == RING_DONE)
		return ONE_OF(t, RING_RETRY, RING_FINISH);
	if (key->reason == RING_RESTART &&
	    !(key->flags & RING_FLAG_CANCELLED) && one_in(t, 2))
		return ONE_OF(t, RING_CANCEL, RING_CANCEL, RING_PARK, RING_SET);
	return one_in(t, 6) ? RING_LET : RING_TAKE;
}

/* Get the node that would normally act on key, or RING_NONE. */
static uint32_t node_for(const struct ring_key *key)
{
	if (key->submitting)
		return key->claimer;
	return key->holder == RING_NONE && key->reason == RING_RESTART
		       ? key->from
		       : key->holder;
}

static void aim_at(struct trace *t, struct request *r,
		   const struct ring_key *key)
{
	struct ring_op *op = &r->op;

	op->type = next_for(t, key);
	op->id = key->id;
	op->token = one_in(t, 2) ? 0 : key->token - one_in(t, 30);
	if (node_for(key) != RING_NONE && !one_in(t, 16))
		r->node = node_for(key);
	else if (op->type == RING_TAKE && uses(t, TRACE_BROKEN_NODE, 3))
		r->node = BROKEN_NODE;
	if (!one_in(t, 4))
		op->uid = key->uid;
	SET(t, op, is_producer, one_in(t, key->submitting ? 2 : 40));
	/* Without this token, the request is from a producer that was replaced. */
	if (op->args.is_producer && ring_key_first_token(key) != key->id &&
	    t->index % 4 != 0)
		SET(t, op, first_token, ring_key_first_token(key));
	if (op->type == RING_FINISH || op->type == RING_KEEP)
		add_result(t, op, key);
	if (t->last_level >= 12)
		add_level_12_arguments(t, op, key);
}

static void make_key_op(struct trace *t, struct request *r)
{
	r->op.args.queue = pick_queue(t);
	const struct ring_key *key = pick_key_in(t, r->op.args.queue, r->name);

	if (key != NULL)
		aim_at(t, r, key);
	else
		r->op.type = one_in(t, 5) ? RING_CLAIM : RING_SUBMIT;
	add_arguments(t, r);
}

/* The broken node keeps a cancelled command running, and takes its key back after
 * each restart, even while it is barred. */
static void make_survivor_op(struct trace *t, struct request *r)
{
	const struct ring_key *key = machine_find(t->machine, "s", 1);

	r->node = BROKEN_NODE;
	r->op = (struct ring_op){
		.type = RING_CLAIM, .name = "s", .as_owner = true};
	if (key == NULL)
		return;
	r->op.id = key->id;
	if (ring_key_is_running(key))
		r->op.type = RING_CANCEL;
	else
		r->op.type =
			key->state == RING_PARKED ? RING_FINISH : RING_TAKE;
}

/* ---- Other operations ---- */

static uint64_t pick_value(struct trace *t, enum ring_policy policy)
{
	if (policy == RING_POLICY_HEARTBEAT && uses(t, TRACE_HUNG_JOBS, 2))
		return 3600000;
	switch (policy) {
	case RING_POLICY_LIMIT:
	case RING_POLICY_ATTEMPTS:
		return below(t, 6);
	case RING_POLICY_GROUP_LIMIT:
		return ONE_OF(t, 0, 1, 1, 2);
	case RING_POLICY_RATE:
	case RING_POLICY_GROUP_RATE:
		return ONE_OF(t, 0, ring_pair(2, 1000), ring_pair(20, 5000));
	case RING_POLICY_BACKOFF:
		return ONE_OF(t, ring_pair(1, 1), ring_pair(100, 5000));
	case RING_POLICY_TIMEOUT:
	case RING_POLICY_KEEP:
	case RING_POLICY_PATIENCE:
	case RING_POLICY_HEARTBEAT:
	case RING_POLICY_MAX_AGE:
	case RING_POLICY_UNATTENDED:
		return ONE_OF(t, 0, 3, 5000);
	case RING_POLICY_LEASE:
		return ONE_OF(t, 0, 99, 100, 30000, 600000);
	case RING_POLICY_PAUSED:
	case RING_POLICY_CLOSED:
		return one_in(t, 6);
	default:
		return !one_in(t, 3);
	}
}

static void make_policy(struct trace *t, struct ring_op *op,
			enum ring_policy policy)
{
	op->type = RING_SET_POLICY;
	op->id = policy;
	op->token = pick_value(t, policy);
	if (t->last_level >= 12) /* The attribute is removed. */
		SET(t, op, is_unlink, one_in(t, 4));
}

/* It matters whether `keep` was set, even to its default. */
static void make_keep(struct trace *t, struct ring_op *op)
{
	make_policy(t, op, RING_POLICY_KEEP);
	if (!one_in(t, 4))
		op->token = 604800;
}

static uint32_t count_policies(const struct trace *t)
{
	if (t->last_level >= 14)
		return 20;
	if (t->last_level >= 12)
		return 19;
	return t->last_level >= 9 ? 18 : 16;
}

/* The mark 11 does not exist. The id is the digest of a command. */
static void make_named_mark(struct trace *t, struct ring_op *op)
{
	op->type = RING_MARK_QUEUE;
	op->token = ONE_OF(t, RING_MARK_OPEN, RING_MARK_DELIVERED,
			   RING_MARK_CREATED, RING_MARK_CREATED,
			   RING_MARK_RESERVE, RING_MARK_RESERVE,
			   RING_MARK_RENEW, RING_MARK_RELEASE, 11);
	op->id = 1 + below(t, 2);
}

static void make_mark(struct trace *t, struct ring_op *op)
{
	op->type = RING_MARK_QUEUE;
	op->token = below(t, 7);
	op->id = op->token == RING_MARK_MODE ? 0750 : ring_pair(1001, 1001);
	if (one_in(t, 2))
		SET(t, op, fingerprint, TEXT("program"));
}

static void make_demand(struct trace *t, struct ring_op *op)
{
	op->type = RING_DEMAND;
	op->token = below(t, 4);
	op->id = one_in(t, 4) ? below(t, 8) : 0;
	SET(t, op, is_unsupervised, one_in(t, 5));
	SET(t, op, is_by_name, t->index % 7 == 0);
}

static void make_queue_op(struct trace *t, struct request *r)
{
	struct ring_op *op = &r->op;

	pick_name(t, 'q', t->n_queues, r->name);
	const struct ring_queue *q = machine_queue(t->machine, r->name);

	if (q == NULL || one_in(t, 100)) {
		op->type = RING_MAKE_QUEUE;
		op->token = one_in(t, 3) ? RING_MAKE_PRIVATE : 0;
		return;
	}
	op->args.queue =
		one_in(t, t->last_level >= 9 ? 6 : 20) ? RING_TOP : q->id;
	if ((uses(t, TRACE_NAMED_BATCHES, 1) && !one_in(t, 16)) ||
	    (t->last_level >= 12 && uses(t, TRACE_POLICIES, 10)))
		make_named_mark(t, op);
	else if (uses(t, TRACE_KEEP, 6))
		make_keep(t, op);
	else if (uses(t, TRACE_POLICIES, 4) || uses(t, TRACE_NAMED_BATCHES, 3))
		make_policy(t, op, below(t, count_policies(t)));
	else if (uses(t, TRACE_POLICIES, 8))
		make_mark(t, op);
	else if (uses(t, TRACE_SHARDS, 16))
		make_policy(t, op, RING_POLICY_SPREAD);
	else if (uses(t, TRACE_GROUPS, 16))
		make_policy(t, op, RING_POLICY_GROUP_LIMIT);
	else if (uses(t, TRACE_HUNG_JOBS, 8))
		make_policy(t, op, RING_POLICY_HEARTBEAT);
	else if (one_in(t, 20) || uses(t, TRACE_NAMED_BATCHES, 2))
		op->type = RING_REMOVE_QUEUE;
	else
		make_demand(t, op);
}

static void make_election_op(struct trace *t, struct request *r)
{
	const struct ring_election *e = requests_pick_election(t);
	struct ring_op *op = &r->op;

	pick_name(t, 'e', t->n_names, r->name);
	op->type = RING_ELECT;
	if (e == NULL)
		return;
	/* In a crowd, each new name evicts the least recently used election. */
	if (machine_election(t->machine, "x9", 2) != NULL) {
		pick_name(t, 'y', 1000, r->name);
		return;
	}
	op->type = one_in(t, 2) ? RING_STAND : RING_ELECT + below(t, 8);
	op->id = e->id;
	op->note = "value";
	op->note_len = machine_op_is(op->type, OP_NOTE) ? below(t, 6) : 0;
	op->token = op->type == RING_SET_TTL	 ? ONE_OF(t, 1, 3000, 10000)
		    : op->type == RING_SET_SEATS ? below(t, 3)
						 : t->index;
	if (e->candidates != NULL && !one_in(t, 4)) {
		op->type = ONE_OF(t, RING_RESIGN, RING_RESIGN, RING_VALUE);
		op->token = e->candidates->number;
		r->node = e->candidates->node;
	}
	if (t->last_level >= 12 && op->type == RING_RESIGN && !one_in(t, 4)) {
		SET(t, op, has_exited, 1);
		SET(t, op, status, (int16_t)ONE_OF(t, 0, 1, 1, 255));
	}
	if (t->last_level >= 14 && one_in(t, 10))
		*op = (struct ring_op){.type = RING_SET_SERVICE,
				       .name = op->name,
				       .id = e->id,
				       .token = below(t, 3),
				       .uid = op->uid,
				       .gid = op->gid,
				       .as_owner = op->as_owner};
}

static void make_prolongation(struct trace *t, struct ring_op *op)
{
	uint32_t ms = 0;

	op->type = RING_PROLONG;
	op->id = machine_prolongation(t->machine, &ms);
	op->token = ONE_OF(t, 0, 20000);
}

static void request_init(struct trace *t, struct request *r)
{
	*r = (struct request){.node = below(t, TRACE_NODES),
			      .op.name = r->name};
	if (t->features & TRACE_USERS)
		r->op.uid = r->op.gid = ONE_OF(t, 0, 1000, 1000, 1001);
	r->op.as_owner = r->op.uid == 0;
	if (t->last_level >= 11 && r->node == 0) /* the mount of a user */
		r->op.as_owner |= r->op.uid == 1000;
}

/* Requests overtake each other, so the version can also fall. */
static void add_values_version(struct trace *t, struct request *r)
{
	struct values_version version = {
		.life = machine_node(t->machine, r->node)->boot,
		.number = t->index % 100};

	if (t->index % 9 == 0)
		SET(t, &r->op, values, version);
}

void requests_put_random(struct trace *t)
{
	struct request r;

	request_init(t, &r);
	if (uses(t, TRACE_ELECTIONS,
		 t->crowd == TRACE_CROWD_ELECTIONS ? 2 : 12))
		make_election_op(t, &r);
	else if (machine_level(t->machine) >= 3 && uses(t, TRACE_QUEUES, 6))
		make_queue_op(t, &r);
	else if (uses(t, TRACE_BROKEN_NODE,
		      machine_is_shut(t->machine, BROKEN_NODE) ? 2 : 30))
		make_survivor_op(t, &r);
	else if (one_in(t, 300))
		make_prolongation(t, &r.op);
	else
		make_key_op(t, &r);
	add_values_version(t, &r);
	/* `once` claims a key and returns it in one request. */
	const struct ring_op ops[] = {r.op,
				      {.type = RING_RETURN,
				       .name = r.op.name,
				       .uid = r.op.uid,
				       .args.queue = r.op.args.queue}};

	put_ops(t, r.node, ops,
		r.op.type == RING_CLAIM && one_in(t, 3) ? 2 : 1);
}

/* ---- Crowds ---- */

/* Repeat r for n names. A key that is claimed is also made done. */
static void put_many(struct trace *t, struct request *r, uint32_t n)
{
	struct ring_op ops[] = {r->op, r->op};

	ops[1].type = RING_KEEP;
	for (uint32_t i = 0; i < n; i++) {
		(void)snprintf(r->name, NAME_SIZE, "x%u", i);
		put_ops(t, r->node, ops, r->op.type == RING_CLAIM ? 2 : 1);
	}
}

static void put_memory_limit(struct trace *t, uint32_t node)
{
	const struct ring_op op = {
		.type = RING_MEMORY, .name = "", .token = 1, .as_owner = true};

	put_ops(t, node, &op, 1);
}

/* These are more keys than one entry moves, starts, notifies or evicts. */
static void put_many_keys(struct trace *t, struct request *r)
{
	const struct ring_queue *q = machine_queue(t->machine, "q0");
	struct ring_op *op = &r->op;

	op->type = RING_SUBMIT;
	op->args.queue = q == NULL || one_in(t, 5) ? RING_TOP : q->id;
	SET(t, op, is_complete, 1);
	if (one_in(t, 4)) {
		op->type = RING_CLAIM;
		op->as_owner = true;
		put_memory_limit(t, r->node);
	} else if (one_in(t, 5)) {
		SET(t, op, at_us, t->wall_us + 1000000);
	} else {
		SET(t, op, after, one_in(t, 2) ? TEXT("q0/\0") : TEXT("k0\0"));
	}
	put_many(t, r, 4400);
}

/* Exceed the quota of queues. Come close to the quota or the limit of elections. */
static void put_many_names(struct trace *t, struct request *r,
			   enum ring_op_type type)
{
	r->op.type = type;
	r->op.uid = 1000;
	r->op.as_owner = type == RING_ELECT && one_in(t, 3);
	put_many(t, r,
		 type == RING_MAKE_QUEUE ? 1100
		 : r->op.as_owner	 ? 4110
					 : 1015);
}

/* Three users exceed the half of all queues that they share. The queues of a mount's
 * owner do not count for it. Each user also repeats the names of the earlier ones. */
static void put_queues_of_users(struct trace *t, struct request *r)
{
	r->op.type = RING_MAKE_QUEUE;
	for (uint32_t i = 0; i < 4; i++) {
		r->op.uid = 1000 + i;
		r->op.as_owner = i == 0;
		put_many(t, r, 20 + 700 * i);
	}
}

void requests_put_crowd(struct trace *t)
{
	struct request r;

	request_init(t, &r);
	if (!machine_node(t->machine, r.node)->up)
		r.node = (r.node + 1) % TRACE_NODES;
	if (t->crowd == TRACE_CROWD_BYTES)
		put_memory_limit(t, r.node);
	else if (t->crowd == TRACE_CROWD_KEYS)
		put_many_keys(t, &r);
	else if (t->crowd == TRACE_CROWD_ELECTIONS)
		put_many_names(t, &r, RING_ELECT);
	else if (t->crowd == TRACE_CROWD_QUEUES)
		put_many_names(t, &r, RING_MAKE_QUEUE);
	else if (t->crowd == TRACE_CROWD_USERS)
		put_queues_of_users(t, &r);
}
