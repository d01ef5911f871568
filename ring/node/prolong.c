/* SPDX-License-Identifier: MIT */
/* Prolonged leases, for a node that is about to be silent for long (holes 34).
 *
 *   a node asks:        RING_PROLONG, with the time
 *   it is applied:      each node counts that time; the leader grants leases
 *                       that last until its end (lease/)
 *   the time is over:   the leader takes it out of the machine, so that a node
 *                       that starts later does not count it again */
#include "ring/ring_impl.h"

#define AGAIN_MS 1000 /* after the leader has asked for the end */

static void submit(struct ring *r, uint64_t index, uint32_t ms)
{
	struct prolong *p = &r->prolong;

	if (p->req.ops != NULL && !p->req.is_answered)
		return;
	p->op = (struct ring_op){.type = RING_PROLONG,
				 .name = "",
				 .id = index,
				 .token = ms,
				 .as_owner = true};
	p->req = (struct ring_request){.ops = &p->op, .n_ops = 1};
	request_submit(r, &p->req);
}

void prolong_ask(struct ring *r, uint32_t ms)
{
	submit(r, 0, ms);
}

uint64_t prolong_next_ms(const struct ring *r)
{
	uint64_t over_ms = lease_prolonged_ms(r->life.lease);

	if (!r->log.status.is_leader || over_ms == 0)
		return UINT64_MAX;
	return over_ms > r->prolong.again_ms ? over_ms : r->prolong.again_ms;
}

void prolong_run(struct ring *r)
{
	if (r->now_ms < prolong_next_ms(r))
		return;
	r->prolong.again_ms = r->now_ms + AGAIN_MS;
	submit(r, lease_prolongation(r->life.lease), 0);
}

uint32_t ring_lease_ms(const struct ring *r, uint64_t now_ms)
{
	uint64_t until_ms = lease_until_ms(r->life.lease);

	return until_ms > now_ms ? (uint32_t)(until_ms - now_ms) : 0;
}
