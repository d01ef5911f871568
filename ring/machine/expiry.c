/* SPDX-License-Identifier: MIT */
/* When a done key expires: after its queue's `keep`.
 *
 * A success of `once` without --every is permanent, unless somebody has set `keep`.
 * That follows the present policy, so setting `keep` also expires older successes. */
#include "ring/machine/machine_impl.h"

/* From this feature level, a success of `once` can be permanent. */
#define PERMANENT_ONCE_LEVEL 12

static bool has_default_keep(const struct machine *k, const struct queue *q)
{
	if (q->pub.policy[RING_POLICY_KEEP] != RING_KEEP_S)
		return false;
	return q == &k->top ? !q->has_keep && k->settings.keep_s == RING_KEEP_S
			    : q->pub.has_default_keep;
}

void done_review(const struct machine *k, struct queue *q)
{
	bool keeps_once =
		k->level >= PERMANENT_ONCE_LEVEL && has_default_keep(k, q);

	if (keeps_once == q->keeps_once)
		return;
	q->keeps_once = keeps_once;
	if (q->bytes[ACCOUNT_ONCE] > 0)
		order_rebuild(k, (struct list){.ids = &q->stages[STAGE_DONE],
					       .kind = LIST_STAGE,
					       .order = ORDER_SINCE});
}

void done_review_all(struct machine *k)
{
	done_review(k, &k->top);
	for (size_t i = 0; i < k->n_queues; i++)
		done_review(k, k->queues[i]);
}

void done_on_top_keep(struct machine *k, const struct entry_op *op)
{
	k->top.has_keep =
		k->level >= PERMANENT_ONCE_LEVEL && !op->args.is_unlink;
	done_review(k, &k->top);
}

static uint64_t end_ms(const struct machine *k, const struct ring_key *key)
{
	if (done_is_permanent(k, key))
		return UINT64_MAX;
	return key->since_ms +
	       queue_of(k, key)->pub.policy[RING_POLICY_KEEP] * 1000;
}

bool done_is_over(const struct machine *k, const struct ring_key *key)
{
	return key->state == RING_DONE && k->now_ms >= end_ms(k, key);
}

uint64_t done_due_ms(const struct machine *k, const struct queue *q)
{
	const struct ring_key *oldest = order_first(k, &q->stages[STAGE_DONE]);

	return oldest != NULL ? end_ms(k, oldest) : UINT64_MAX;
}
