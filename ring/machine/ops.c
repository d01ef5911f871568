/* SPDX-License-Identifier: MIT */
/* One function for each operation of a request (ringfs-tree.5). Each looks at
 * the key as it is, answers with 0 or with its one refusal, and changes the key
 * between key_begin and key_end. Before that, run() has checked that the key is
 * the one that is meant, and that the user may do this to it.
 *
 * Tokens come from one counter of the machine, so no life of a name ever has a
 * token of another. A claim and a submission take the next token, which is also
 * the id of the life. So do each take and each change of holder (parking leaves
 * a key without one). An offer that is given back to the same holder, or opened
 * to all nodes, keeps its token until it is taken. */
#include "ring/machine/machine_impl.h"

#include <errno.h>
#include <string.h>

#include "ring/machine/placement.h"

struct act {
	struct machine *k;
	uint32_t node; /* the node that asks */
	const struct entry_op *op;
	struct ring_key *key; /* NULL: there is none */
};

static uint32_t heir(const struct machine *k, const struct ring_key *key)
{
	return k->owners[key->vnode];
}

static bool works_on(const struct act *a)
{
	return a->key->holder == a->node &&
	       (a->key->state == RING_HELD || a->key->state == RING_RELEASING);
}

/* May the node take the key? An open offer, which has no holder, is for all
 * nodes. */
static bool is_offered_to(const struct act *a)
{
	const struct ring_key *key = a->key;
	bool is_open = key->holder == RING_NONE &&
		       a->k->settings.claims == RING_CLAIMS_ANY;

	return key->state == RING_OFFERED && !key->submitting &&
	       (key->holder == a->node || is_open);
}

static bool submits(const struct act *a)
{
	return a->key->submitting && a->key->claimer == a->node;
}

/* Claim or submit a key. These are the two operations that make a life. */
static int op_create(struct act *a)
{
	struct machine *k = a->k;
	const struct entry_op *op = a->op;
	uint32_t vnode, owner;
	struct machine_was was;

	if (a->key != NULL && done_is_over(k, a->key)) {
		key_destroy(k, a->key);
		a->key = NULL;
	}
	if (a->key != NULL)
		return -EEXIST;
	vnode = placement_vnode(op->name, op->name_len, k->settings.vnodes);
	owner = k->owners[vnode];
	if (op->type == RING_CLAIM && owner != a->node &&
	    k->settings.claims == RING_CLAIMS_OWNER)
		return -EREMOTE;
	if (!memory_has_room(k, op, NULL))
		return -ENOSPC;

	a->key = key_create(k, a->node, op, &was);
	a->key->vnode = (uint16_t)vnode;
	if (op->type == RING_CLAIM) {
		a->key->state = RING_HELD;
		a->key->holder = a->node;
		a->key->reason = RING_CLAIMED;
	} else {
		a->key->state = RING_OFFERED;
		a->key->holder = owner;
		a->key->reason = RING_SUBMITTED;
		a->key->submitting = true;
	}
	key_end(k, a->key, &was, op->note_len > 0);
	return 0;
}

static int op_offer(struct act *a)
{
	struct machine_was was;

	if (!submits(a))
		return -ENOENT;
	key_begin(a->k, a->key, &was);
	a->key->submitting = false;
	key_stamp(a->k, a->key);
	key_end(a->k, a->key, &was, false);
	return 0;
}

static int op_note(struct act *a)
{
	struct machine_was was;

	if (!works_on(a) && !submits(a))
		return -ENOENT;
	if (!memory_has_room(a->k, a->op, a->key))
		return -ENOSPC;
	key_begin(a->k, a->key, &was);
	key_set_note(a->k, a->key, a->op->note, a->op->note_len);
	a->key->note_us = a->k->wall_us;
	key_end(a->k, a->key, &was, true);
	return 0;
}

/* Has the key's vnode moved to another node meanwhile? Then a key that is taken
 * is asked for at once. */
static bool has_moved(const struct act *a)
{
	uint32_t owner = heir(a->k, a->key);

	return a->k->settings.claims == RING_CLAIMS_OWNER &&
	       owner != RING_NONE && owner != a->node;
}

static int op_take(struct act *a)
{
	struct machine_was was;

	if (!is_offered_to(a))
		return -ENOENT;
	key_begin(a->k, a->key, &was);
	a->key->token = ++a->k->token;
	a->key->holder = a->node;
	a->key->state = has_moved(a) ? RING_RELEASING : RING_HELD;
	a->key->uid = a->op->uid;
	a->key->gid = a->op->gid;
	a->key->backoff_ms = 0;
	key_stamp(a->k, a->key);
	key_end(a->k, a->key, &was, false);
	return 0;
}

/* Take the key away from its holder, without a new one: it is parked or
 * done. */
static void put_away(struct act *a, enum ring_state state)
{
	key_pass(a->k, a->key, state, RING_NONE);
	a->key->token = ++a->k->token;
	a->key->backoff_ms = 0;
}

static bool is_text(const struct entry_op *op)
{
	return op->note_len == 0 ||
	       memchr(op->note, '\0', op->note_len) == NULL;
}

/* Offer the key to the same node again; or to the heir, if the node drains and
 * so gets no offers. */
static void offer_again(struct act *a, uint32_t backoff_ms)
{
	bool drains = node_at(a->k, a->node)->pub.is_draining;

	if (drains && heir(a->k, a->key) != RING_NONE) {
		key_pass(a->k, a->key, RING_OFFERED, heir(a->k, a->key));
		a->key->token = ++a->k->token;
	}
	a->key->state = RING_OFFERED;
	a->key->backoff_ms = backoff_ms;
	key_stamp(a->k, a->key);
}

static int op_give(struct act *a)
{
	struct ring_key *key = a->key;
	struct machine_was was;

	if (!works_on(a))
		return -ENOENT;
	key_begin(a->k, key, &was);
	if (a->op->args.is_excused) {
		fail_set_error(key, a->op->note, a->op->note_len);
		offer_again(a, 0);
	} else {
		fail_count(a->k, key, a->op->note, a->op->note_len);
		if (fail_is_last(a->k, key))
			put_away(a, RING_PARKED);
		else
			offer_again(a, fail_backoff_ms(key->attempts));
	}
	key->reason = RING_GIVEN_BACK;
	key_end(a->k, key, &was, false);
	return 0;
}

/* A request that claims a key and returns it submits the key to its own node.
 * At level 1 that, too, counts as giving back. */
static int op_return(struct act *a)
{
	bool is_new = a->key->id > a->k->before_request && a->k->level >= 2;
	struct machine_was was;

	if (!works_on(a))
		return -ENOENT;
	key_begin(a->k, a->key, &was);
	offer_again(a, 0);
	a->key->reason = is_new ? RING_SUBMITTED : RING_GIVEN_BACK;
	key_end(a->k, a->key, &was, false);
	return 0;
}

static int op_park(struct act *a)
{
	struct machine_was was;

	if (!works_on(a) && !is_offered_to(a))
		return -ENOENT;
	key_begin(a->k, a->key, &was);
	if (works_on(a) && a->op->note_len > 0)
		fail_count(a->k, a->key, a->op->note, a->op->note_len);
	put_away(a, RING_PARKED);
	key_end(a->k, a->key, &was, false);
	return 0;
}

static int op_retry(struct act *a)
{
	struct machine_was was;

	if (a->key->state != RING_PARKED && a->key->state != RING_DONE)
		return -ENOENT;
	key_begin(a->k, a->key, &was);
	key_pass(a->k, a->key, RING_OFFERED, heir(a->k, a->key));
	a->key->token = ++a->k->token;
	a->key->attempts = 0;
	a->key->reason = RING_RETRIED;
	key_end(a->k, a->key, &was, false);
	return 0;
}

/* Open the offer to all nodes, since nobody takes it where it is. A worker that
 * is just taking it there still can. */
static int open_offer(struct act *a)
{
	struct machine_was was;

	if (a->k->settings.claims != RING_CLAIMS_ANY ||
	    a->key->holder == RING_NONE || a->key->submitting ||
	    a->key->since_ms + a->key->backoff_ms > a->k->now_ms)
		return -ENOENT;
	key_begin(a->k, a->key, &was);
	key_pass_offer(a->k, a->key, RING_NONE);
	key_end(a->k, a->key, &was, false);
	return 0;
}

static int op_let(struct act *a)
{
	struct machine_was was;

	if (a->key->state == RING_OFFERED)
		return open_offer(a);
	if (!works_on(a) || a->key->state != RING_RELEASING)
		return -ENOENT;
	key_begin(a->k, a->key, &was);
	key_pass(a->k, a->key, RING_OFFERED, heir(a->k, a->key));
	a->key->token = ++a->k->token;
	a->key->reason = RING_MOVED;
	key_end(a->k, a->key, &was, false);
	return 0;
}

/* Must another node finish the key? A key that is parked or done belongs to
 * none. */
static bool is_remote(const struct act *a)
{
	const struct ring_key *key = a->key;
	uint32_t whose = key->submitting ? key->claimer : key->holder;

	return whose != RING_NONE && whose != a->node;
}

static int op_finish(struct act *a)
{
	if (is_remote(a))
		return -EREMOTE;
	key_destroy(a->k, a->key);
	a->key = NULL;
	return 0;
}

static int op_keep(struct act *a)
{
	struct machine_was was;

	if (a->key->state == RING_DONE)
		return -ENOENT;
	if (is_remote(a) || a->k->settings.keep_s == 0)
		return op_finish(a);
	key_begin(a->k, a->key, &was);
	a->key->submitting = false;
	fail_set_error(a->key, NULL, 0);
	put_away(a, RING_DONE);
	key_end(a->k, a->key, &was, false);
	return 0;
}

static int (*const op_run[RING_N_OPS])(struct act *a) = {
	[RING_CLAIM] = op_create, [RING_SUBMIT] = op_create,
	[RING_OFFER] = op_offer,  [RING_NOTE] = op_note,
	[RING_TAKE] = op_take,	  [RING_GIVE] = op_give,
	[RING_PARK] = op_park,	  [RING_RETRY] = op_retry,
	[RING_LET] = op_let,	  [RING_FINISH] = op_finish,
	[RING_KEEP] = op_keep,	  [RING_RETURN] = op_return,
};

static bool creates(const struct entry_op *op)
{
	return machine_op_is(op->type, OP_CREATES);
}

/* Is key the life that is meant? An operation without an id means one that the
 * same request has made: a user who names a key that was there before has seen
 * its id. */
static bool is_meant(const struct act *a)
{
	const struct entry_op *op = a->op;
	const struct ring_key *key = a->key;

	if (key == NULL || (op->token != 0 && op->token != key->token))
		return false;
	return op->id != 0 ? op->id == key->id : key->id > a->k->before_request;
}

/* An offer is for every user who may write to the tree: a key that root has
 * submitted is worked off by others. It then belongs to the one who took it. */
static bool may(const struct act *a)
{
	return a->op->as_owner || a->op->uid == a->key->uid ||
	       a->op->type == RING_TAKE ||
	       (a->op->type == RING_LET && a->key->state == RING_OFFERED);
}

static void answer_key(struct machine_answer *answer,
		       const struct ring_key *key)
{
	if (key == NULL)
		return;
	answer->id = key->id;
	answer->token = key->token;
}

static int run(struct act *a, struct machine_answer *answer)
{
	const struct entry_op *op = a->op;
	int rc = name_check(op->name, op->name_len);

	if (rc != 0)
		return rc;
	bool is_why = machine_op_is(op->type, OP_ERROR);

	if (op->note_len > (is_why ? RING_ERROR_MAX : RING_NOTE_MAX))
		return -EFBIG;
	if (is_why && !is_text(op))
		return -EINVAL;
	a->key = machine_find(a->k, op->name, op->name_len);
	if (!creates(op) && !is_meant(a))
		return -ENOENT;
	answer_key(answer, a->key); /* as it was before the operation */
	if (!creates(op) && !may(a))
		return -EPERM;
	rc = op_run[op->type](a);
	answer_key(answer, a->key);
	return rc;
}

void machine_op(struct machine *k, uint32_t node, const struct entry_op *op,
		struct machine_answer *answer)
{
	struct act a = {.k = k, .node = node, .op = op};
	int rc;

	*answer = (struct machine_answer){0};
	if (machine_op_level(op->type, &op->args) > k->level) {
		answer->rc = -EPROTONOSUPPORT;
		return;
	}
	if (machine_op_is(op->type, OP_ELECTION)) {
		election_op(k, node, op, answer);
		return;
	}
	if (op->type == RING_MEMORY) {
		answer->rc = memory_set_limit(k, op);
		return;
	}
	rc = run(&a, answer);
	if (rc == -ENOENT)
		*answer = (struct machine_answer){0};
	answer->rc = rc;
}
