/* SPDX-License-Identifier: MIT */
/* The rules by which an absent member retires. */
#include "ring/node/retirement.h"

static bool is_cluster_healthy(const struct retirement_facts *f)
{
	return f->are_voters_working && f->n_voters >= 3 &&
	       f->n_up >= f->n_expected;
}

enum ring_retirement retirement_decide(const struct retirement_facts *f)
{
	if (f->state == MEMBER_ALIVE || f->is_up || f->is_voter)
		return RING_NOT_RETIRED;
	if (f->has_stopped && f->state != MEMBER_LEFT)
		return RING_RETIRED_STOPPED;
	if (f->state == MEMBER_SUSPECT || f->has_keys)
		return RING_NOT_RETIRED;
	if (f->has_lost_name)
		return RING_RETIRED_REPLACED;
	if (f->previous != RING_NOT_RETIRED)
		return f->previous;
	return f->is_elastic && f->absent_ms >= RETIREMENT_MS &&
			       is_cluster_healthy(f)
		       ? RING_RETIRED_TIMEOUT
		       : RING_NOT_RETIRED;
}
