/* SPDX-License-Identifier: MIT */
/* Producers keep submissions open across partitions, as files in submit/ do, and
 * repeat their last operation until it is answered. Meanwhile other users
 * resubmit, retry and run the same names, and remove them when they are done.
 *
 * Once a resubmission or a retry is acknowledged, the key must not disappear
 * before it is done. A producer must not overwrite the note of a resubmission, or
 * park a key whose submission has ended. A submission that gets EEXIST or replaces a key
 * counts as acknowledged too. */
#include "tests/sim/queue/reuse.h"

#include <errno.h>
#include <stdlib.h>

#define QUEUE	"reuse"
#define N_NAMES 26 /* a to z */
#define KEEP_S	86400
#define STEP_US 20000

#define NOTE_FIRST "1"
#define NOTE_AGAIN "2"

struct name {
	char text[2];
	/* Ids of the latest keys that have had this name, and: */
	uint64_t acknowledged; /* were resubmitted or retried with success */
	uint64_t discarded;    /* were removed before they were done */
	uint64_t renoted;      /* have had NOTE_AGAIN */
	bool is_open, is_running, is_parked;
};

/* Each node has one producer, which ends with its daemon. */
struct producer {
	uint64_t boot, first_token;
	bool is_waiting;
	struct ring_op op; /* its id is 0 until the key exists */
	struct ring_request req;
};

struct command {
	struct ring_op op;
	struct ring_request req;
};

static struct {
	struct name names[N_NAMES];
	struct producer producers[NODES_MAX + 1];
	unsigned long n_acknowledged, n_withdrawn, n_rejected;
} reuse;

static struct name *name_of(const char *text)
{
	return &reuse.names[text[0] - 'a'];
}

static const char *draw_name(void)
{
	uint32_t i = below(N_NAMES);

	reuse.names[i].text[0] = (char)('a' + i);
	return reuse.names[i].text;
}

/* ---- Checks ---- */

static void check_not_lost(const struct name *name)
{
	if (name->discarded != 0 && name->discarded == name->acknowledged)
		broken("%s was acknowledged, and is removed before it has run",
		       name->text);
}

static void acknowledge(const struct ring_op *op)
{
	name_of(op->name)->acknowledged = op->got_id;
	check_not_lost(name_of(op->name));
	reuse.n_acknowledged++;
}

void reuse_on_key(const struct ring_key *key, bool is_removed)
{
	struct name *name = name_of(key->name);

	if (is_removed && key->state != RING_DONE)
		name->discarded = key->id;
	check_not_lost(name);
	if (key->note_len > 0 && key->note[0] == NOTE_AGAIN[0])
		name->renoted = key->id;
	else if (name->renoted == key->id)
		broken("%s has the note of an earlier submission", key->name);
	/* A running key may be parked because its node has died too often. */
	if (key->state == RING_PARKED && !is_removed && !name->is_open &&
	    !name->is_running && !name->is_parked)
		broken("%s is parked by an earlier submission", key->name);
	name->is_parked = key->state == RING_PARKED;
	name->is_open = key->submitting;
	name->is_running = ring_key_is_running(key);
}

/* ---- Producers ---- */

static enum ring_op_type draw_next_step(void)
{
	static const enum ring_op_type ends[] = {RING_OFFER, RING_PARK,
						 RING_FINISH};

	return one_in(4) ? ends[below(3)] : RING_NOTE;
}

static void on_produced(struct ring_request *req)
{
	struct producer *p = req->data;
	struct ring_op *op = &p->op;
	int rc = req->rc != 0 ? req->rc : op->rc;

	p->is_waiting = false;
	if (op->type == RING_SUBMIT && rc == 0) {
		op->id = op->got_id;
		p->first_token = op->got_token;
	}
	if (op->type == RING_SUBMIT &&
	    (rc == -EEXIST || (rc == 0 && op->got_token != op->got_id)))
		acknowledge(op);
	if (op->type == RING_SUBMIT || op->type == RING_NOTE) {
		op->type = rc == 0 ? draw_next_step() : RING_FINISH;
	} else if (req->rc == 0 && rc != -EAGAIN) {
		reuse.n_withdrawn += op->type == RING_FINISH && rc == 0;
		reuse.n_rejected += op->type == RING_FINISH && rc != 0 &&
				    name_of(op->name)->acknowledged == op->id;
		op->id = 0;
	}
}

static void produce(struct node *n, uint32_t queue)
{
	struct producer *p = &reuse.producers[n->number];
	struct ring_op *op = &p->op;

	if (p->is_waiting)
		return;
	if (op->id == 0 || p->boot != n->ring->config.boot)
		*op = (struct ring_op){.type = RING_SUBMIT,
				       .name = draw_name(),
				       .note = NOTE_FIRST};
	bool writes = op->type == RING_SUBMIT || op->type == RING_NOTE;

	op->note_len = writes ? 1 : 0;
	op->args = (struct ring_args){
		.queue = queue,
		.flags = writes && !one_in(4) ? RING_FLAG_PARTIAL : 0,
		.first_token = op->id != 0 ? p->first_token : 0,
		.is_producer =
			op->id != 0 && world.planted != PLANTED_UNFENCED};
	p->boot = n->ring->config.boot;
	p->is_waiting = true;
	p->req = (struct ring_request){
		.ops = op, .n_ops = 1, .cb = on_produced, .data = p};
	work_ask(n, &p->req);
}

/* ---- Other users ---- */

static void on_answer(struct ring_request *req)
{
	struct command *c = req->data;

	if (req->rc == 0 && c->op.rc == 0 &&
	    (c->op.type == RING_SUBMIT || c->op.type == RING_RETRY))
		acknowledge(&c->op);
	free(c);
}

static void ask(struct node *n, struct ring_op op)
{
	struct command *c = xcalloc(1, sizeof(*c));

	c->op = op;
	c->req = (struct ring_request){
		.ops = &c->op, .n_ops = 1, .cb = on_answer, .data = c};
	work_ask(n, &c->req);
}

/* Such a key is left waiting, so that it still exists when its producer returns. */
static bool is_producer_away(const struct node *n, const struct ring_key *key)
{
	const struct ring_node *node = ring_node(n->ring, key->claimer);

	return node != NULL && !node->up;
}

/* Move a key one step towards its end, or resubmit it. */
static void use(struct node *n, uint32_t queue)
{
	const char *name = draw_name();
	const struct ring_key *key = ring_find_in(n->ring, queue, name);

	if (key == NULL)
		return;
	struct ring_op op = {.name = name, .id = key->id, .token = key->token};

	if (key->submitting || one_in(key->state == RING_PARKED ? 2 : 20))
		op = (struct ring_op){.type = RING_SUBMIT,
				      .name = name,
				      .note = NOTE_AGAIN,
				      .note_len = 1,
				      .args = {.queue = queue,
					       .is_complete = 1,
					       .is_again = 1}};
	else if (key->state == RING_PARKED)
		op.type = RING_RETRY;
	else if (key->state == RING_DONE)
		op.type = RING_FINISH;
	else if (is_producer_away(n, key))
		return;
	else
		op.type = ring_key_is_running(key) ? RING_KEEP : RING_TAKE;
	ask(n, op);
}

static void act(struct node *n)
{
	const struct ring_queue *q = ring_queue(n->ring, QUEUE);

	if (q == NULL)
		ask(n,
		    (struct ring_op){.type = RING_MAKE_QUEUE, .name = QUEUE});
	else if (q->policy[RING_POLICY_KEEP] != KEEP_S)
		ask(n, (struct ring_op){.type = RING_SET_POLICY,
					.name = "",
					.id = RING_POLICY_KEEP,
					.token = KEEP_S,
					.args.queue = q->id});
	else if (one_in(3))
		produce(n, q->id);
	else
		use(n, q->id);
}

void reuse_run(void)
{
	struct node *n = &world.nodes[1 + below(world.plan.n_nodes)];

	if (world.is_over)
		return;
	post((struct event){.kind = EVENT_PRODUCE}, 1 + below(STEP_US));
	if (n->state != NODE_UP || n->upgrade_us != 0 ||
	    ring_is_behind(n->ring) || !has_founding(n))
		return;
	world.now = n;
	ring_check(n->ring, node_ms(n));
	act(n);
	node_turn(n);
	check_node(n);
	world.now = NULL;
}

void reuse_print(void)
{
	printf("# %lu acknowledged, %lu withdrawn, %lu late "
	       "withdrawals rejected\n",
	       reuse.n_acknowledged, reuse.n_withdrawn, reuse.n_rejected);
}
