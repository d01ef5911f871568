/* SPDX-License-Identifier: MIT */
/* Keys that are done, and remembered for keep_s. Each entry makes the machine
 * forget the oldest ones whose time is over by the entry's time; but only so
 * many that the entry is still applied at once. */
#include "ring/machine/machine_impl.h"

static uint64_t end_ms(const struct machine *k, const struct ring_key *key)
{
	return key->since_ms +
	       queue_policy(k, queue_of(k, key), RING_POLICY_KEEP) * 1000;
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

uint64_t machine_forget_ms(const struct machine *k)
{
	return done_due_ms(k, &k->top);
}

void done_forget(struct machine *k, struct queue *q, size_t most)
{
	while (most-- > 0) {
		struct ring_key *oldest =
			order_first(k, &q->stages[STAGE_DONE]);

		if (oldest == NULL || !done_is_over(k, oldest))
			return;
		key_destroy(k, oldest);
	}
}
