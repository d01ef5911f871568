/* SPDX-License-Identifier: MIT */
/* Claims, submissions and takes whose callers have left: they are adopted or undone. A request
 * that was refused because of such a key is repeated. */
#include <errno.h>
#include <string.h>

#include "ring/machine/fence.h"
#include "ring/ring_impl.h"

#define REFUSALS_MAX 3 /* see may_be_withdrawn() */

/* Is this a single claim or submission, as open(2) of a new name makes it? */
static bool is_lone_claim(const struct ring_op *ops, size_t n)
{
	struct ring_args others = ops[0].args;

	others.queue = others.flags = 0; /* orphan_adopt() compares these */
	return n == 1 && ops[0].note_len == 0 &&
	       machine_op_level(ops[0].type, &others) == 1 &&
	       machine_op_is(ops[0].type, OP_CREATES);
}

/* If the same user submits an abandoned claim again while it is under way,
 * treat the two as one. A shell whose open was interrupted opens again. */
bool orphan_adopt(struct ring *r, struct ring_request *req)
{
	if (r->requests.n_abandoned == 0 ||
	    !is_lone_claim(req->ops, req->n_ops))
		return false;
	for (struct ring_pending *p = r->requests.first; p != NULL;
	     p = p->next) {
		if (p->req != NULL || !is_lone_claim(p->ops, p->n_ops) ||
		    p->ops[0].type != req->ops[0].type ||
		    p->ops[0].args.queue != req->ops[0].args.queue ||
		    p->ops[0].args.flags != req->ops[0].args.flags ||
		    strcmp(p->ops[0].name, req->ops[0].name) != 0 ||
		    p->ops[0].uid != req->ops[0].uid)
			continue;
		const struct transit_view view = delivery_view(r);

		p->req = req;
		transit_adopt(&p->transit, &view);
		p->is_adopted = true;
		req->pending = p;
		r->requests.n_abandoned--;
		return true;
	}
	return false;
}

bool request_may_have_made(const struct ring *r, const struct ring_key *key,
			   const struct ring_pending *except)
{
	if (key->claimer != r->life.self)
		return false;
	for (const struct ring_pending *p = r->requests.first; p; p = p->next)
		for (size_t i = 0;
		     p != except && request_was_sent(p) && i < p->n_ops; i++)
			if (machine_op_is(p->ops[i].type, OP_CREATES) &&
			    p->ops[i].args.queue == key->queue &&
			    strcmp(p->ops[i].name, key->name) == 0)
				return true;
	return false;
}

/* True for a claim, and for a submission that will not be completed. A claim that its request
 * has offered is complete. */
bool request_is_unwanted(const struct ring *r, const struct ring_pending *p,
			 size_t i, const struct machine_answer *a)
{
	const struct ring_op *op = &p->ops[i];
	const struct ring_key *key = machine_find_id(r->keys, a->id);

	if (p->req != NULL || a->rc != 0 || key == NULL)
		return false;
	if (op->type == RING_CLAIM)
		return ring_key_is_running(key) && key->token == a->token;
	return op->type == RING_SUBMIT && !op->args.is_complete &&
	       key->submitting;
}

/* Get the operation that undoes operation i of p, whose caller has not learned
 * the result. A new key is parked, not removed, because another caller may have got
 * EEXIST for it. A taken key is given back, or nobody would work on it. The attempt
 * of a kept key has run, so it must be recorded as stopped.
 * 0: there is nothing to undo. */
static enum ring_op_type undo_of(const struct ring *r,
				 const struct ring_pending *p, size_t i,
				 const struct machine_answer *a)
{
	if (a->rc == 0 && p->ops[i].type == RING_TAKE)
		return p->ops[i].args.is_kept ? RING_GIVE : RING_RETURN;
	return request_is_unwanted(r, p, i, a) ? RING_PARK : 0;
}

/* Undo what p, for which no caller waits, has claimed or taken. This overwrites its
 * operations. */
void orphan_undo(struct ring *r, struct ring_pending *p,
		 const struct machine_answer *a)
{
	size_t n = 0;

	for (size_t i = 0; i < p->n_ops; i++) {
		bool withdraws = p->ops[i].type == RING_SUBMIT;

		if (undo_of(r, p, i, &a[i]) != 0)
			p->ops[n++] = (struct ring_op){
				.type = undo_of(r, p, i, &a[i]),
				.name = p->ops[i].name,
				.id = a[i].id,
				.token = a[i].token,
				.as_owner = true,
				.args.is_producer = withdraws,
				.args.first_token = withdraws ? a[i].token : 0,
				.args.is_implicit = 1,
				.args.is_excused = p->ops[i].args.is_kept,
			};
	}
	if (n > 0)
		orphan_add(r, p->ops, n);
}

/* ---- Refusals that would mislead ---- */

/* Was op refused only because of its token? At the top level, an open submission
 * gets a new token when its ring owner changes. */
static bool must_repeat(const struct ring *r, const struct ring_op *op,
			uint64_t id)
{
	if (op->rc != -ENOENT || !op->args.is_producer)
		return false;
	const struct ring_key *key = machine_find_id(r->keys, id);

	return key != NULL && key->submitting && key->claimer == r->life.self &&
	       fence_admits(&op->args, key);
}

/* Return whether a create was refused because of a key that this node has begun to withdraw
 * since the request was sent. */
static bool has_met_withdrawal(const struct ring *r,
			       const struct machine_answer *a)
{
	return a->rc == -EEXIST && orphan_is_withdrawing(r, a->id);
}

bool orphan_must_repeat(const struct ring *r, const struct ring_op *op,
			uint64_t id, const struct machine_answer *a)
{
	return must_repeat(r, op, id) || has_met_withdrawal(r, a);
}

/* Return whether the submission op was refused because of an empty one that another node
 * may be withdrawing. If its producer was killed inside open(2), that node can send the
 * withdrawal only after the key is committed, and the producer's repetition can be faster.
 * The withdrawal parks the key, and asking again replaces it.
 * Each refusal takes a commit, so the wait adapts to the speed of the cluster. */
static bool may_be_withdrawn(const struct ring *r, const struct ring_op *op,
			     const struct machine_answer *a)
{
	if (op->type != RING_SUBMIT || a->rc != -EEXIST)
		return false;
	const struct ring_key *key = machine_find_id(r->keys, a->id);

	return key != NULL && key->queue == RING_TOP && key->note_len == 0 &&
	       key->claimer != r->life.self &&
	       (key->submitting ? key->flags & RING_FLAG_PARTIAL
				: ring_key_is_replaceable(key));
}

/* Return whether p has done nothing, and its answers would mislead its caller. The key that
 * caused a refusal may also have been finished before the caller adopted p. */
bool orphan_must_ask_again(const struct ring *r, const struct ring_pending *p,
			   const struct machine_answer *answers)
{
	bool misleads = p->is_adopted;

	for (size_t i = 0; i < p->n_ops; i++) {
		if (answers[i].rc == 0)
			return false;
		misleads |= has_met_withdrawal(r, &answers[i]) ||
			    (p->n_refusals < REFUSALS_MAX &&
			     may_be_withdrawn(r, &p->ops[i], &answers[i]));
	}
	return misleads;
}
