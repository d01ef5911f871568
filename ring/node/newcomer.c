/* SPDX-License-Identifier: MIT */
/* Decides whether a new node delays reporting ready until a missing voter has
 * been replaced (rule 42).
 *
 * Tools that rebuild machines one by one stop the next machine as soon as the
 * previous one is ready. If a voter is still missing then, the cluster loses
 * its quorum permanently. The wait affects only the reported status: the node
 * serves all requests meanwhile. */
#include "ring/ring_impl.h"

#define WAIT_MS 30000

static const struct ring_node *find_node(const struct ring *r,
					 const struct gossip_id *id)
{
	return machine_node(r->keys, machine_find_node(r->keys, id));
}

/* A voter that SWIM only suspects also counts as missing, because a machine can
 * be rebuilt faster than its death is confirmed. */
static bool is_missing(const struct ring *r, const struct lease_voter *voter)
{
	const struct ring_node *n = find_node(r, &voter->id);
	const struct member *m = member_find(r, &voter->id);

	/* The voter may be this node's old Raft server, whose log was lost. */
	if (ring_is_self(r, &voter->id))
		return voter->server != group_server_id(r->group);
	return n == NULL || !n->up || (m != NULL && m->state != MEMBER_ALIVE);
}

/* The leader demotes a dead voter before it promotes the replacement. In
 * between, the number of voters is even. */
static bool has_voter_vacancy(const struct ring *r)
{
	return r->log.n_voters % 2 == 0;
}

static bool is_voter_missing(const struct ring *r)
{
	for (size_t i = 0; i < r->log.n_voters; i++)
		if (is_missing(r, &r->log.voters[i]))
			return true;
	return false;
}

static bool is_vote_needed(const struct ring *r)
{
	return r->log.status.role != RING_ROLE_VOTER &&
	       (is_voter_missing(r) || has_voter_vacancy(r));
}

/* Return whether this node had joined the cluster before this start. */
static bool is_restart(const struct ring *r)
{
	const struct ring_node *self = find_node(r, &r->config.id);

	return !r->newcomer.has_new_log && self != NULL &&
	       self->boot != r->config.boot;
}

static void decide_whether_to_wait(struct ring *r)
{
	struct newcomer *c = &r->newcomer;
	bool is_upgrade = r->succession.index != 0;
	bool is_exempt = r->config.is_client || is_upgrade || is_restart(r);

	if (!is_exempt && r->life.is_up && is_vote_needed(r)) {
		c->state = NEWCOMER_WAITING;
		c->until_ms = r->now_ms + WAIT_MS;
		out_status(r);
	} else if (is_exempt || r->views.has_shown) {
		c->state = NEWCOMER_DONE;
	}
}

static void end_wait_if_due(struct ring *r)
{
	bool must_wait = is_vote_needed(r) || has_voter_vacancy(r) ||
			 r->log.status.is_changing;

	if (must_wait && r->now_ms < r->newcomer.until_ms)
		return;
	if (must_wait)
		ring_say(r, 4,
			 "a voter is still missing after %d s; check "
			 "'ringfs status' before you stop another node",
			 WAIT_MS / 1000);
	r->newcomer.state = NEWCOMER_DONE;
	out_status(r);
}

void newcomer_run(struct ring *r)
{
	if (r->newcomer.state == NEWCOMER_UNDECIDED)
		decide_whether_to_wait(r);
	else if (newcomer_is_waiting(r))
		end_wait_if_due(r);
}

bool newcomer_is_waiting(const struct ring *r)
{
	return r->newcomer.state == NEWCOMER_WAITING;
}

uint64_t newcomer_next_ms(const struct ring *r)
{
	return newcomer_is_waiting(r) ? r->newcomer.until_ms : UINT64_MAX;
}
