/* SPDX-License-Identifier: MIT */
/* The lease in force, and its prolongations (rules 5 and 34). */
#include "ring/machine/machine_impl.h"

#include <errno.h>

#include "gossip/base/util.h"

/* A new prolongation replaces the one in force, so it must cover that one, too. */
static void prolong(struct machine *k, uint64_t ms)
{
	k->prolong_ms = (uint32_t)most(k->prolong_ms, ms);
	k->prolongation = k->index;
}

int machine_prolong(struct machine *k, const struct entry_op *op)
{
	if (!op->as_owner)
		return -EPERM;
	if (op->token > RING_PROLONG_MAX_MS)
		return -EINVAL;
	if (op->token > 0)
		prolong(k, op->token);
	else if (op->id == k->prolongation)
		k->prolongation = k->prolong_ms = 0;
	return 0;
}

void machine_load_lease(struct machine *k)
{
	uint64_t ms = k->top.pub.policy[RING_POLICY_LEASE];

	k->settings.lease_ms = ms != 0 ? (uint32_t)ms : k->initial_lease_ms;
}

/* The leader's margin of 10 % covers the second that the maximum may cut off. */
static_assert(RING_LEASE_MOST_MS <= RING_PROLONG_MAX_MS);

/* Grants of the old duration are still held, so a shorter lease begins with a prolongation
 * (holes 5). */
void machine_change_lease(struct machine *k)
{
	uint32_t old_ms = k->settings.lease_ms;

	machine_load_lease(k);
	if (k->settings.lease_ms < old_ms)
		prolong(k,
			least(old_ms + RING_ELECTION_MS, RING_PROLONG_MAX_MS));
}

uint32_t machine_longest_lease_ms(const struct machine *k)
{
	return (uint32_t)most(k->settings.lease_ms, k->prolong_ms);
}

uint64_t machine_prolongation(const struct machine *k, uint32_t *ms)
{
	*ms = k->prolong_ms;
	return k->prolongation;
}
