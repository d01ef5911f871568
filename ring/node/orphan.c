/* SPDX-License-Identifier: MIT */
/* Withdraws failed submissions, and keys that were claimed for callers that no longer
 * waited. It tries until that has worked: otherwise a name would be taken, and nobody
 * would work on it (holes 24).
 *
 * Such a caller is likely to repeat its call, and must not get EEXIST for a key that is
 * about to vanish. So its request is not sent before the withdrawal is committed. The
 * requests behind it wait too, to keep their order; only withdrawals overtake them. */
#include <errno.h>
#include <string.h>

#include "gossip/base/util.h"
#include "ring/machine/fence.h"
#include "ring/ring_impl.h"

#define RETRY_MS 100

/* The keys of one request. */
struct orphan {
	struct ring_request req;
	uint64_t retry_ms;
	bool withdraws; /* otherwise it only gives keys back */
	struct orphan *next;
	size_t n_ops;
	struct ring_op ops[]; /* they own their names */
};

/* Return the key whose submission op withdraws, or NULL. */
static struct ring_key *submission_of(const struct ring *r,
				      const struct ring_op *op)
{
	struct ring_key *key = machine_find_id(r->keys, op->id);

	return op->args.is_producer && key != NULL &&
			       fence_admits(&op->args, key)
		       ? key
		       : NULL;
}

void orphan_add(struct ring *r, const struct ring_op *ops, size_t n)
{
	struct orphan *o = xcalloc(1, sizeof(*o) + n * sizeof(*ops));

	*o = (struct orphan){.n_ops = n, .next = r->orphans};
	o->req.is_answered = true; /* no request is under way */
	o->req.rc = -EAGAIN;
	r->orphans = o;
	for (size_t i = 0; i < n; i++) {
		struct ring_key *key = submission_of(r, &ops[i]);

		o->ops[i] = ops[i];
		o->ops[i].name = xstrdup(ops[i].name);
		o->withdraws |= ops[i].type == RING_FINISH;
		if (key != NULL)
			key->hidden |= HIDDEN_ABANDONED;
	}
}

void orphan_withdraw(struct ring *r, uint64_t id, uint64_t first_token)
{
	struct ring_op op = {.type = RING_FINISH,
			     .id = id,
			     .as_owner = true,
			     .args.is_producer = 1,
			     .args.first_token = first_token};
	const struct ring_key *key = submission_of(r, &op);

	if (key == NULL || key->hidden & HIDDEN_ABANDONED ||
	    (!key->submitting && ring_rare(key->extra)->is_promised))
		return;
	op.name = key->name;
	orphan_add(r, &op, 1);
}

bool orphan_is_withdrawing(const struct ring *r, uint64_t id)
{
	for (const struct orphan *o = r->orphans; o != NULL; o = o->next)
		for (size_t i = 0; i < o->n_ops; i++)
			if (o->ops[i].id == id && o->ops[i].type == RING_FINISH)
				return true;
	return false;
}

/* Return whether p may create a name that occurs in ops. A batch is assumed to contain every
 * name: a needless wait costs one commit, which is less than comparing two batches. */
static bool may_create(const struct ring_pending *p, const struct ring_op *ops,
		       size_t n)
{
	for (size_t i = 0; i < p->n_ops; i++)
		if (machine_op_is(p->ops[i].type, OP_CREATES) &&
		    (n > 1 || strcmp(p->ops[i].name, ops[0].name) == 0))
			return true;
	return false;
}

/* Return whether p has lost its caller, and may create a key that is then withdrawn. */
static bool may_become_orphan(const struct ring_pending *p)
{
	for (size_t i = 0; p->req == NULL && i < p->n_ops; i++)
		if (machine_op_is(p->ops[i].type, OP_CREATES) &&
		    !p->ops[i].args.is_complete)
			return true;
	return false;
}

bool orphan_blocks(const struct ring *r, const struct ring_pending *p)
{
	const struct ring_pending *sent =
		r->requests.n_abandoned > 0 ? r->requests.first : NULL;

	for (; sent != NULL && sent->tried; sent = sent->next)
		if (may_become_orphan(sent) &&
		    may_create(p, sent->ops, sent->n_ops))
			return true;
	for (const struct orphan *o = r->orphans; o != NULL; o = o->next)
		if (o->withdraws && may_create(p, o->ops, o->n_ops))
			return true;
	return false;
}

/* An open submission gets a new token when its ring owner changes. */
static void update_token(const struct ring *r, struct ring_op *op)
{
	const struct ring_key *key = submission_of(r, op);

	if (op->token != 0 && key != NULL && key->submitting)
		op->token = key->token;
}

static void finish(struct ring *r, struct orphan *o)
{
	for (size_t i = 0; i < o->n_ops; i++)
		update_token(r, &o->ops[i]);
	o->retry_ms = r->now_ms + RETRY_MS;
	o->req = (struct ring_request){.ops = o->ops, .n_ops = o->n_ops};
	request_submit(r, &o->req);
	if (o->withdraws && o->req.pending != NULL)
		request_expedite(r, o->req.pending);
}

/* Show the keys that could not be finished. If this life was over in between, a
 * submission is complete, and the key belongs to another node. */
static void show_rest(struct ring *r, const struct orphan *o)
{
	for (size_t i = 0; i < o->n_ops; i++) {
		struct ring_key *key = machine_find_id(r->keys, o->ops[i].id);

		if (key != NULL)
			view_unmark(r, key, HIDDEN_ABANDONED);
	}
}

static bool is_done(const struct orphan *o)
{
	if (!o->req.is_answered || o->req.rc != 0)
		return false;
	for (size_t i = 0; i < o->req.n_ops; i++)
		if (o->req.ops[i].rc == -EAGAIN)
			return false;
	return true;
}

static void release(struct orphan *o)
{
	for (size_t i = 0; i < o->n_ops; i++)
		free((void *)o->ops[i].name);
	free(o);
}

void orphan_run(struct ring *r)
{
	struct orphan **at = &r->orphans;

	while (*at != NULL) {
		struct orphan *o = *at;

		if (is_done(o)) {
			*at = o->next;
			show_rest(r, o);
			release(o);
			continue;
		}
		if (o->req.is_answered && r->now_ms >= o->retry_ms)
			finish(r, o);
		at = &o->next;
	}
}

uint64_t orphan_next_ms(const struct ring *r)
{
	uint64_t next = UINT64_MAX;

	for (const struct orphan *o = r->orphans; o != NULL; o = o->next)
		if (o->req.is_answered && o->retry_ms < next)
			next = o->retry_ms;
	return next;
}

void orphan_destroy(struct ring *r)
{
	while (r->orphans != NULL) {
		struct orphan *o = r->orphans;

		r->orphans = o->next;
		release(o);
	}
}
