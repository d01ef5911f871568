/* SPDX-License-Identifier: MIT */
/* Turns a step into the request that a daemon would send for it. */
#include "tests/unit/sequence/sequence.h"

#include "gossip/base/duration.h"
#include "gossip/base/util.h"
#include "ring/machine/machine_impl.h"

#define AFTER_SIZE 32

static const char *const queue_names[SCRIPT_QUEUES + 1] = {"", "q1", "q2"};
static const char *const key_names[SCRIPT_KEYS + 1] = {
	"",    "k1",  "k2",  "k3",  "k4",  "k5",  "k6",	 "k7",	"k8",
	"k9",  "k10", "k11", "k12", "k13", "k14", "k15", "k16", "k17",
	"k18", "k19", "k20", "k21", "k22", "k23", "k24"};

struct request {
	struct ring_op ops[3 * SCRIPT_COUNT];
	size_t n;
	uint32_t node; /* the sender's number; 0: not chosen yet */
};

/* ---- Finding nodes, queues and keys ---- */

const struct ring_node *requests_node(const struct machine *k, uint32_t number)
{
	const struct gossip_id id = {{(uint8_t)number}};
	const struct ring_node *n = machine_next_node(k, NULL);

	if (number != 0)
		return machine_node(k, machine_find_node(k, &id));
	while (n != NULL && !n->up)
		n = machine_next_node(k, n);
	return n;
}

const struct ring_queue *requests_queue(const struct machine *k,
					uint32_t number)
{
	return number != 0 ? machine_queue(k, queue_names[number])
			   : machine_queue_id(k, RING_TOP);
}

const struct ring_key *requests_key(const struct machine *k, uint32_t queue,
				    uint32_t number)
{
	const struct ring_queue *q = requests_queue(k, queue);
	const char *name = key_names[number];

	return q != NULL ? machine_find_in(k, q->id, name, strlen(name)) : NULL;
}

/* Return the number of the node that has key, or 0. */
static uint32_t node_of(const struct machine *k, const struct ring_key *key)
{
	uint32_t index = key_is_restarting(key) ? key->from : key->holder;
	const struct node *n =
		node_at(k, key->submitting ? key->claimer : index);

	return n != NULL ? n->pub.id.b[0] : 0;
}

static bool is_in_right_state(const struct step *step,
			      const struct ring_key *key)
{
	if (step->field[F_PRODUCER])
		return ring_key_is_incomplete(key);
	if (step->verb->is_retake)
		return key_is_restarting(key);
	switch (step->verb->op) {
	case RING_OFFER:
		return key->submitting;
	case RING_TAKE:
		return key->state == RING_OFFERED && !key->submitting;
	case RING_LET:
		return key->state == RING_OFFERED ||
		       key->state == RING_RELEASING;
	case RING_RETRY:
		return key->state == RING_PARKED || key->state == RING_DONE;
	case RING_SET:
	case RING_EDIT:
		return !ring_key_is_running(key) && key->state != RING_DONE;
	case RING_CANCEL:
		return !(key->flags & RING_FLAG_CANCELLED) &&
		       key->state != RING_DONE;
	default:
		return ring_key_is_running(key) || key->submitting;
	}
}

static bool is_elsewhere(const struct machine *k, const struct step *step,
			 const struct ring_key *key)
{
	uint32_t node = step->field[F_NODE];

	return node != 0 && node_of(k, key) != 0 && node_of(k, key) != node;
}

/* A node can take another node's offer after RING_LET has opened it to all. */
static bool must_open_offer(const struct machine *k, const struct step *step,
			    const struct ring_key *key)
{
	return step->verb->op == RING_TAKE && key->state == RING_OFFERED &&
	       is_elsewhere(k, step, key);
}

static bool applies_to(const struct machine *k, const struct step *step,
		       const struct ring_key *key)
{
	if (machine_op_is(step->verb->op, OP_CREATES) && key != NULL &&
	    ring_key_is_replaceable(key))
		return true;
	if (machine_op_is(step->verb->op, OP_CREATES))
		return (key != NULL) == step->field[F_AGAIN];
	return key != NULL && is_in_right_state(step, key) &&
	       (!is_elsewhere(k, step, key) || must_open_offer(k, step, key));
}

uint32_t requests_next_key(const struct machine *k, const struct step *step,
			   uint32_t first)
{
	for (uint32_t i = most(first, step->field[F_KEY]); i <= SCRIPT_KEYS;
	     i++)
		if (step->field[F_KEY] != 0 ||
		    applies_to(k, step,
			       requests_key(k, step->field[F_QUEUE], i)))
			return i;
	return 0;
}

/* ---- Arguments ---- */

static struct ring_bytes filler(size_t len)
{
	static char text[RING_NOTE_MAX];

	if (text[0] == '\0')
		memset(text, 'x', sizeof(text));
	return (struct ring_bytes){text, len};
}

static size_t add_dependency(char out[AFTER_SIZE], size_t len, uint32_t queue,
			     uint32_t key)
{
	return len + 1 +
	       (size_t)snprintf(out + len, AFTER_SIZE - len, "%s/%s",
				queue_names[queue], key_names[key]);
}

static struct ring_bytes format_dependencies(const uint32_t *f,
					     char out[AFTER_SIZE])
{
	uint32_t other = (f[F_QUEUE] + 1) % (SCRIPT_QUEUES + 1);
	size_t len = 0;

	if (f[F_AFTER] != 0)
		len = add_dependency(out, len, f[F_QUEUE], f[F_AFTER]);
	if (f[F_AFTER_OTHER] != 0)
		len = add_dependency(out, len, other, f[F_AFTER_OTHER]);
	if (f[F_AFTER_QUEUE] != 0)
		len = add_dependency(out, len, f[F_AFTER_QUEUE], 0);
	return (struct ring_bytes){out, len};
}

static enum ring_outcome outcome_of(const uint32_t *f)
{
	if (f[F_CAUSE] == RING_CAUSE_WORKER_DIED)
		return RING_OUTCOME_WORKER_DIED;
	if (f[F_CAUSE] == RING_CAUSE_TIMEOUT)
		return RING_OUTCOME_TIMEOUT;
	return f[F_SKIPPED] ? RING_OUTCOME_SKIPPED : RING_OUTCOME_FAILED;
}

static struct ring_args args_of(const uint32_t *f, char after[AFTER_SIZE])
{
	return (struct ring_args){
		.flags = (f[F_ONCE] ? RING_FLAG_ONCE : 0) |
			 (f[F_PARTIAL] ? RING_FLAG_PARTIAL : 0),
		.is_excused = f[F_EXCUSED],
		.is_again = f[F_AGAIN],
		.is_exclusive = f[F_EXCLUSIVE],
		.sets = f[F_SETS],
		.priority = f[F_PRIORITY] == 2 ? -1 : (int)f[F_PRIORITY],
		.at_us = f[F_AT] != 0 ? INSTANT_RELATIVE + f[F_AT] * 1000 : 0,
		.after = format_dependencies(f, after),
		.group = filler(f[F_GROUP]),
		.retain_s = f[F_RETAIN],
		.outcome = outcome_of(f),
		.cause = f[F_CAUSE],
		.is_sole = f[F_SOLE],
		.is_spent = f[F_SPENT],
		.blame = f[F_BLAME],
		.is_silent = f[F_SILENT],
		.is_producer = f[F_PRODUCER],
		.is_forced = f[F_FORCED],
		.is_unsupervised = f[F_UNSUPERVISED],
		.is_implicit = f[F_IMPLICIT],
		.is_unlink = f[F_UNLINK],
		.is_note_refused = f[F_DISK] != 0,
		.disk = f[F_DISK],
		.is_by_name = f[F_BY_NAME],
		.is_batch_item = f[F_BATCH_ITEM],
		.kept_len = f[F_KEPT],
		.has_exited = f[F_EXIT] != 0,
		.status = (int16_t)(most(f[F_EXIT], 1) - 1),
		.values.number = f[F_VALUES]};
}

static uint32_t receiver_of(const struct machine *k, uint32_t number)
{
	const struct ring_node *n =
		number != 0 ? requests_node(k, number) : NULL;

	return n != NULL ? n->index + 1 : 0;
}

static void set_texts(struct ring_op *op, struct ring_bytes text)
{
	if (machine_op_is(op->type, OP_CREATES) || op->type == RING_SET)
		op->args.item = text;
	if (op->type != RING_CLAIM && op->type != RING_SET)
		op->args.fingerprint = text;
	if (op->type == RING_KEEP)
		op->args.output = text;
	if (machine_op_is(op->type, OP_ERROR)) {
		op->note_len = (uint32_t)text.len;
		op->args.stderr_tail = text;
	}
}

static unsigned attributes_in(const struct ring_args *args)
{
	return (args->priority != 0 ? RING_SETS_PRIORITY : 0) |
	       (args->at_us != 0 ? RING_SETS_AT : 0) |
	       (args->after.len > 0 ? RING_SETS_AFTER : 0) |
	       (args->item.len > 0 ? RING_SETS_ITEM : 0) |
	       (args->group.len > 0 ? RING_SETS_GROUP : 0);
}

/* A daemon leaves out the arguments that only add detail if the feature level is
 * too low for them. The state machine refuses the others. */
static void fit_to_level(struct ring_args *args, unsigned level)
{
	if (level < RING_LEVEL_1_3)
		args->fingerprint.len = args->n_submissions = args->cause = 0;
	if (level < RING_QUEUES_LEVEL) {
		args->stderr_tail.len = args->is_complete = 0;
		args->flags &= RING_FLAG_ONCE;
	}
}

static uint64_t policy_value(enum ring_policy policy, uint32_t value)
{
	switch (policy) {
	case RING_POLICY_RATE:
	case RING_POLICY_GROUP_RATE:
	case RING_POLICY_BACKOFF:
		return ring_pair(value, value * value * 1000);
	case RING_POLICY_TIMEOUT:
	case RING_POLICY_HEARTBEAT:
	case RING_POLICY_MAX_AGE:
	case RING_POLICY_LEASE:
		return value * SECOND_MS;
	default:
		return value;
	}
}

/* ---- Operations ---- */

static void add_operation(struct request *r, const struct step *step,
			  struct ring_op op)
{
	op.args.is_complete = op.type == RING_SUBMIT && !step->field[F_OPEN] &&
			      !step->field[F_PARTIAL];
	r->ops[r->n++] = op;
	if (step->verb->then == 0)
		return;
	op.type = step->verb->then;
	op.args = (struct ring_args){.queue = op.args.queue};
	r->ops[r->n++] = op;
}

static void add_change(struct request *r, const struct step *step,
		       struct ring_op op, const struct ring_key *key)
{
	op.id = key->id;
	op.token = step->field[F_FENCED] ? key->token : 0;
	if (op.args.is_producer)
		op.args.first_token = ring_rare(key->extra)->replaced_token;
	if (op.type == RING_SET)
		op.args.sets |= attributes_in(&op.args);
	if (op.type == RING_FINISH || op.type == RING_KEEP)
		op.args.n_submissions = ring_key_n_submissions(key);
	add_operation(r, step, op);
}

/* The first key that is on a node selects the sender, and so the other keys. */
static void add_key_operations(struct request *r, const struct machine *k,
			       struct step step, struct ring_op op)
{
	uint32_t number = 0;

	for (uint32_t i = 0; i < most(step.field[F_COUNT], 1); i++) {
		number = requests_next_key(k, &step, number + 1);
		if (number == 0)
			return;
		const struct ring_key *key =
			requests_key(k, step.field[F_QUEUE], number);

		op.name = key_names[number];
		if (key != NULL && must_open_offer(k, &step, key))
			r->ops[r->n++] = (struct ring_op){.type = RING_LET,
							  .name = op.name,
							  .id = key->id};
		if (machine_op_is(op.type, OP_CREATES))
			add_operation(r, &step, op);
		else if (key != NULL)
			add_change(r, &step, op, key);
		if (key != NULL && r->node == 0)
			r->node = step.field[F_NODE] = node_of(k, key);
	}
}

static void add_other_operation(struct request *r, const struct machine *k,
				const struct step *step, struct ring_op op)
{
	const struct ring_election *e = machine_next_election(k, NULL);
	uint32_t value = step->field[F_VALUE];

	op.token = value;
	if (machine_op_is(op.type, OP_ELECTION)) {
		op.name = "election";
		op.id = e != NULL ? e->id : 0;
		op.token += op.type == RING_SET_TTL ? RING_TTL_LEAST_MS : 1;
	} else if (op.type == RING_MAKE_QUEUE) {
		op.name = queue_names[step->field[F_QUEUE]];
	} else if (op.type == RING_SET_POLICY) {
		op.id = step->verb->policy;
		op.token = policy_value(step->verb->policy, value);
	} else if (op.type == RING_DEMAND) {
		op.token = most(step->field[F_COUNT], 1);
		op.id = most(value, 1) - 1; /* So many workers leave. */
	} else if (op.type == RING_PROLONG) {
		op.id = k->prolongation;
	} else if (op.type == RING_MARK_QUEUE && step->field[F_MARK] != 0) {
		op.token = step->field[F_MARK];
		op.id = step->field[F_COMMAND];
	}
	r->ops[r->n++] = op;
}

static void put_request(struct sequence *s, struct request *r, bool is_late,
			struct buf *out)
{
	const struct machine *k = s->replicas.machine;
	const struct ring_node *n = requests_node(k, r->node);

	if (r->n == 0 || n == NULL || !n->up ||
	    machine_has_former_work(k, n->index))
		return;
	uint64_t seq = ++s->nodes[n->id.b[0]].seq;
	uint64_t *late_seq = &s->nodes[n->id.b[0]].late_seq;

	if (is_late)
		*late_seq = seq;
	const struct machine_origin origin = {
		.id = n->id,
		.boot = n->boot,
		.epoch = n->epoch,
		.seq = seq,
		.floor = *late_seq != 0 ? *late_seq : seq,
		.expires_ms = s->now_ms + MINUTE_MS};

	for (size_t i = 0; i < r->n; i++)
		fit_to_level(&r->ops[i].args, machine_level(k));
	machine_put_request(out, &origin, r->ops, r->n);
}

void requests_put(struct sequence *s, const struct step *step, struct buf *out)
{
	const struct machine *k = s->replicas.machine;
	const uint32_t *f = step->field;
	const struct ring_queue *q = requests_queue(k, f[F_QUEUE]);
	struct request r = {.node = f[F_NODE]};
	char after[AFTER_SIZE];
	struct ring_op op = {.type = step->verb->op,
			     .name = "",
			     .note = filler(0).base,
			     .note_len = f[F_NOTE],
			     .uid = f[F_USER],
			     .as_owner = f[F_USER] == 0,
			     .args = args_of(f, after)};

	if (q == NULL && op.type != RING_MAKE_QUEUE)
		return;
	op.args.queue = q != NULL ? q->id : RING_TOP;
	op.args.receiver = receiver_of(k, f[F_RECEIVER]);
	set_texts(&op, filler(f[F_TEXT]));
	if (machine_op_is(op.type, OP_KEY))
		add_key_operations(&r, k, *step, op);
	else
		add_other_operation(&r, k, step, op);
	put_request(s, &r, f[F_LATE], out);
}
