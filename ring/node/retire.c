/* SPDX-License-Identifier: MIT */
/* Decides how long an elastic node delays its shutdown (rule 39).
 *
 * The node sets its is_retiring flag in the log (share.c). Other nodes then
 * volunteer as standbys, and the leader transfers the vote (leader/role.h). The
 * flag survives a change of leader, and is cleared when the node next comes
 * up. */
#include "ring/ring_impl.h"

bool ring_is_retiring(const struct ring *r)
{
	const struct group_status *s = &r->log.status;
	const struct ring_node *self = machine_node(r->keys, r->life.self);

	if (!share_voting(r).is_retiring || self == NULL || r->leave.has_left ||
	    ring_health(r) == RING_FAILED || status_lacks_majority(r))
		return false;
	/* A voter waits even if it knows of no standby, because its replacement
	 * may have been started a moment ago. */
	if (s->role == RING_ROLE_VOTER)
		return true;
	if (self->voting.is_retiring)
		return false;
	/* Wait until the flag is in the log. Without it, the leader could
	 * promote this node if it is a Raft server, and the other nodes would
	 * report it as missing. */
	return s->role != RING_ROLE_NONE ||
	       (r->life.is_up && !r->leave.is_given &&
		!status_is_leaderless(r));
}
