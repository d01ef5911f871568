/* SPDX-License-Identifier: MIT */
/* What `map` needs to know about a queue that its user has named: whether the queue may
 * expire, whether its limit on attempts was chosen, and which command works on it. */
#include "ring/machine/machine_impl.h"

#include <errno.h>

#define NAMED_BATCH_LEVEL 12
/* A resubmission or a replacement keeps the queue, as a new key does. */
#define ANY_JOB_KEEPS_LEVEL 13

bool named_is_mark(const struct machine *k, const struct entry_op *op)
{
	return op->type == RING_MARK_QUEUE && k->level >= NAMED_BATCH_LEVEL &&
	       op->token >= RING_MARK_CREATED && op->token < RING_N_MARKS;
}

void named_on_policy(const struct machine *k, struct queue *q,
		     const struct entry_op *op)
{
	if (k->level < NAMED_BATCH_LEVEL)
		return;
	q->pub.expires = false;
	if (op->id == RING_POLICY_ATTEMPTS)
		q->pub.has_attempts = !op->args.is_unlink;
}

void named_on_job(const struct machine *k, struct queue *q,
		  const struct entry_op *op, bool is_new_key)
{
	if (!op->args.is_batch_item &&
	    (is_new_key || k->level >= ANY_JOB_KEEPS_LEVEL))
		q->pub.expires = false;
}

/* Somebody may have used the queue between its creation and this mark. */
static bool has_only_batches(const struct machine *k, const struct queue *q)
{
	for (enum ring_policy p = 0; p < RING_N_POLICIES; p++)
		if (q->pub.policy[p] != ring_policy_default(p, &k->settings))
			return false;
	return !q->pub.has_attempts &&
	       (q->newest == 0 || (q->pub.is_undelivered && !q->pub.is_mixed));
}

static bool is_reserved(const struct machine *k, const struct queue *q)
{
	uint64_t ms = ring_queue_n_workers(&q->pub) > 0
			      ? RING_RESERVED_WORKING_MS
			      : RING_RESERVED_MS;

	return q->reserved.n_holders > 0 &&
	       k->now_ms < q->reserved.renewed_ms + ms;
}

static int reserve(const struct machine *k, struct queue *q,
		   const struct entry_op *op)
{
	if (!is_reserved(k, q))
		q->reserved.n_holders = 0;
	if (q->reserved.n_holders > 0 && q->reserved.command != op->id)
		return -EBUSY;
	if (q->reserved.n_holders == 0 || (op->token == RING_MARK_RESERVE &&
					   q->reserved.n_holders < UINT32_MAX))
		q->reserved.n_holders++;
	q->reserved.command = op->id;
	q->reserved.renewed_ms = k->now_ms;
	return 0;
}

int named_mark(struct machine *k, struct queue *q, const struct entry_op *op)
{
	if (op->token == RING_MARK_RESERVE || op->token == RING_MARK_RENEW)
		return reserve(k, q, op);
	if (op->token == RING_MARK_RELEASE) {
		q->reserved.n_holders -= q->reserved.n_holders > 0 &&
					 q->reserved.command == op->id;
		return 0;
	}
	if (!op->as_owner && op->uid != q->pub.uid)
		return -EPERM;
	q->pub.expires = has_only_batches(k, q);
	if (q->pub.expires)
		q->active_ms = k->now_ms;
	return 0;
}
