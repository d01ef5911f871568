/* SPDX-License-Identifier: MIT */
/* Tells for how much longer this node has its lease, and its keys. */
#include "ring/ring_impl.h"

#define ALONE_MS 3600000 /* what ring_keeps_ms() says to a sole voter */

uint32_t ring_lease_ms(const struct ring *r, uint64_t now_ms)
{
	uint64_t until_ms = lease_until_ms(r->life.lease);

	return until_ms > now_ms ? (uint32_t)(until_ms - now_ms) : 0;
}

uint32_t ring_keeps_ms(const struct ring *r, uint64_t now_ms)
{
	uint64_t until_ms = lease_until_ms(r->life.lease);
	uint64_t grace_ms =
		lease_granted_ms(r->life.lease) + r->config.restart_grace_ms;

	if (!r->life.is_up || r->leave.is_given || r->life.is_refused)
		return 0;
	if (r->log.is_alone)
		return ALONE_MS;
	if (until_ms != 0 && grace_ms > until_ms)
		until_ms = grace_ms;
	return until_ms > now_ms ? (uint32_t)(until_ms - now_ms) : 0;
}
