/* SPDX-License-Identifier: MIT */
/* Extends leases before a node pauses for a long time, as in an upgrade (rule
 * 34).
 *
 * The node submits RING_PROLONG with a duration. Each node starts a timer when
 * it applies that entry, and the leader grants leases that last until the timer
 * expires (lease/). The leader then removes the extension from the state
 * machine, so that a node that starts later does not apply it again. */
#include "gossip/base/util.h"
#include "ring/ring_impl.h"

#define RETRY_MS 1000 /* between the leader's attempts to remove an extension */

static void submit_lease_extension(struct ring *r, uint64_t index, uint32_t ms)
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

/* Request that leases be extended to cover a pause of ms milliseconds. */
void prolong_ask(struct ring *r, uint32_t ms)
{
	submit_lease_extension(r, 0, ms);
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
	r->prolong.again_ms = r->now_ms + RETRY_MS;
	submit_lease_extension(r, lease_prolongation(r->life.lease), 0);
}

uint32_t ring_longest_lease_ms(const struct ring *r)
{
	return (uint32_t)most(ring_settings(r)->lease_ms,
			      machine_longest_lease_ms(r->keys));
}
