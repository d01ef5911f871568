/* SPDX-License-Identifier: MIT */
/* The operations that orphan.c has yet to commit, and the requests that wait for them.
 *
 * A caller whose create has failed is likely to repeat it, and must not get EEXIST for a key
 * that is about to be parked. So its request is not sent before the withdrawal is committed. The
 * requests behind it wait too, to keep their order; only withdrawals overtake them. */
#include "ring/node/orphan_list.h"

#include <errno.h>
#include <string.h>

#include "gossip/base/util.h"
#include "ring/machine/fence.h"
#include "ring/ring_impl.h"

struct ring_key *orphan_submission(const struct ring *r,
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
		struct ring_key *key = orphan_submission(r, &ops[i]);

		o->ops[i] = ops[i];
		o->ops[i].name = xstrdup(ops[i].name);
		o->withdraws |= ops[i].type == RING_PARK;
		if (key != NULL)
			key->hidden |= HIDDEN_ABANDONED;
	}
}

void orphan_withdraw(struct ring *r, uint64_t id, uint64_t first_token)
{
	struct ring_op op = {.type = RING_PARK,
			     .id = id,
			     .as_owner = true,
			     .args.is_producer = 1,
			     .args.is_implicit = 1,
			     .args.first_token = first_token};
	const struct ring_key *key = orphan_submission(r, &op);

	if (key == NULL || key->hidden & HIDDEN_ABANDONED || !key->submitting)
		return;
	op.name = key->name;
	orphan_add(r, &op, 1);
}

bool orphan_is_withdrawing(const struct ring *r, uint64_t id)
{
	for (const struct orphan *o = r->orphans; o != NULL; o = o->next)
		for (size_t i = 0; i < o->n_ops; i++)
			if (o->ops[i].id == id && o->ops[i].type == RING_PARK)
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

	for (; sent != NULL && request_was_sent(sent); sent = sent->next)
		if (may_become_orphan(sent) &&
		    may_create(p, sent->ops, sent->n_ops))
			return true;
	for (const struct orphan *o = r->orphans; o != NULL; o = o->next)
		if (o->withdraws && may_create(p, o->ops, o->n_ops))
			return true;
	return false;
}
