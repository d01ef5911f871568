/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/hosts/plan.h"

#include <assert.h>
#include <stdio.h>
#include <sysexits.h>

#include "fs/cli/batch/hosts/census.h"
#include "fs/cli/batch/hosts/removal.h"
#include "gossip/base/duration.h"

/* How long to wait for slow hosts before starting or ending without them. */
#define SLOW_HOST_MS 2000
#define RETRY_MS     2000 /* delay before reconnecting; doubles up to 32 s */
/* Replace a reader whose node has not been ready for this long. */
#define READER_MS 8000
#define SETTLE_MS 30000 /* `up`: wait for started nodes */
#define VOTERS_MS 15000 /* wait for the voters of a new ring */
#define STOP_MS	  1000	/* wait for hosts to acknowledge ACT_STOP */
/* Abandon a new ring after this long without a quorum. */
#define NEW_RING_MS 3000
/* How long after choosing a ring we may still switch to an earlier one. */
#define RESUME_MS      60000
#define WAIT_NOTICE_MS 15000
#define GIVE_UP_MS     (5 * MINUTE_MS)

/* ---- Hosts ---- */

static size_t count_hosts(const struct plan *p, unsigned states)
{
	size_t n = 0;

	for (size_t i = 0; i < p->n_hosts; i++)
		n += is_in(p, i, states);
	return n;
}

static void set_host_state(struct plan *p, size_t i, enum host_state to)
{
	static const unsigned may_precede[HOST_N_STATES] = {
		[HOST_CONNECTING] = IN(AWAY),
		[HOST_GREETED] = IN(CONNECTING) | IN(ACCEPTED),
		[HOST_PROBING] = IN(GREETED),
		[HOST_PROBED] = IN(GREETED) | IN(PROBING),
		[HOST_ACCEPTED] = IN(PROBED),
		[HOST_STARTING] = IN(GREETED) | IN(ACCEPTED),
		[HOST_MEMBER] = IN(STARTING),
		[HOST_EXCLUDED] = IN(GREETED),
		[HOST_ENDING] = HAS_AGENT,
		[HOST_AWAY] = IN(CONNECTING) | HAS_AGENT | IN(ENDING),
		[HOST_ENDED] = IN(ENDING)};

	assert(is_in(p, i, may_precede[to]));
	p->hosts[i].state = to;
}

static void set_state_and_act(struct plan *p, size_t i, enum host_state state,
			      enum plan_action action)
{
	set_host_state(p, i, state);
	p->act(p->data, action, i);
}

static bool is_ready(const struct plan *p, size_t i)
{
	return is_in(p, i, IN(MEMBER)) && plan_node(p, i)->is_ready;
}

static size_t first_ready(const struct plan *p)
{
	for (size_t i = 0; i < p->n_hosts; i++)
		if (is_ready(p, i))
			return i;
	return PLAN_NOBODY;
}

/* Print a host's problem, but only the first one until the host works again.
 * For `up` and `down`, also set the exit status to 1. */
static void report_host(struct plan *p, size_t i, const char *why)
{
	struct plan_host *h = &p->hosts[i];

	if (p->goal != GOAL_BATCH)
		p->status = 1;
	if (h->why[0] != '\0')
		return;
	snprintf(h->why, sizeof(h->why), "%s", why);
	p->act(p->data, ACT_PRINT, i);
}

static void exclude_host(struct plan *p, size_t i, const char *why)
{
	report_host(p, i, why);
	set_host_state(p, i, HOST_EXCLUDED);
}

static void disconnect_host(struct plan *p, size_t i, uint64_t retry_ms)
{
	p->hosts[i].retry_ms = retry_ms;
	p->hosts[i].works = p->hosts[i].is_accepting = false;
	if (p->reader == i)
		p->reader = PLAN_NOBODY;
	set_state_and_act(p, i, HOST_AWAY, ACT_DISCONNECT);
}

static void print_message(struct plan *p, const char *why)
{
	snprintf(p->why, sizeof(p->why), "%s", why);
	p->act(p->data, ACT_PRINT, PLAN_NOBODY);
}

/* ---- Choosing the ring ---- */

static bool has_running_node(const struct plan *p)
{
	for (size_t i = 0; i < p->n_hosts; i++)
		if (is_in(p, i, HAS_AGENT) && p->hosts[i].report.own.is_ready)
			return true;
	return false;
}

static bool have_enough_answered(const struct plan *p)
{
	if (count_hosts(p, IN(CONNECTING)) == 0)
		return true;
	if (p->goal != GOAL_BATCH || p->now_ms < SLOW_HOST_MS)
		return false;
	return has_running_node(p) ||
	       2 * count_hosts(p, HAS_AGENT) > p->n_hosts;
}

/* Warn if the batch's nodes are stopped, and -S omits some of its voters. Their
 * nodes cannot be restarted without logging in to them. */
static void warn_of_unlisted_voters(struct plan *p)
{
	struct text names = {0};
	char why[WHY_SIZE];

	plan_put_unlisted_voters(p, &names);
	if (names.len > 0 && !p->may_start_over && !has_running_node(p)) {
		snprintf(
			why, sizeof(why),
			"warning: the batch also used these hosts:%.*s; unless "
			"they are gone, add them to -S, or their items may run "
			"again",
			(int)least(names.len, WHY_SIZE / 2), names.base);
		print_message(p, why);
	}
	text_finish(&names);
}

/* With --fresh, abandon a temporary ring that has no quorum instead of waiting for
 * it, because its results are not wanted. */
static void consider_starting_over(struct plan *p)
{
	if (!p->may_start_over || p->is_guest || p->is_admitted ||
	    p->is_new_ring || !census_lacks_majority(p, p->ring))
		return;
	print_message(
		p,
		"the majority of the batch's hosts is gone; starting over on "
		"the others");
	memcpy(p->abandoned, p->ring, sizeof(p->ring));
}

static void choose_ring(struct plan *p)
{
	if (p->ring[0] != '\0' || count_hosts(p, IN(STARTING)) > 0)
		return;
	census_choose_ring(p);
	bool may_yield = p->goal == GOAL_BATCH && !p->is_guest &&
			 !p->may_start_over && census_is_idle(p);

	p->resume_ms = may_yield ? p->now_ms + RESUME_MS : 0;
}

/* Switch to another ring of this batch if a host that answers late has one. A
 * batch starts without slow or absent hosts, but they may have done hours of
 * work, which is worth more than that of a ring that has just begun. */
static void consider_resuming(struct plan *p)
{
	for (size_t i = 0; i < p->n_hosts && p->now_ms < p->resume_ms; i++) {
		if (!is_in(p, i, IN(GREETED)) || p->ring[0] == '\0' ||
		    !census_has_other_ring(p, i))
			continue;
		print_message(p, "another host already has this batch; "
				 "resuming that run, and stopping any commands "
				 "that were "
				 "started without it");
		memcpy(p->abandoned, p->ring, sizeof(p->ring));
		p->resume_ms = 0;
	}
}

/* Start over if the ring is lost. Reconnect, so that no reply about the old
 * ring can still arrive. */
static void start_over_if_ring_lost(struct plan *p)
{
	if (p->is_new_ring && p->now_ms > p->ready_ms + NEW_RING_MS)
		memcpy(p->abandoned, p->ring, sizeof(p->ring));
	if (p->ring[0] == '\0' || (strcmp(p->ring, p->abandoned) != 0 &&
				   !census_may_replace(p, p->ring)))
		return;
	for (size_t i = 0; i < p->n_hosts; i++)
		if (is_in(p, i, IN(STARTING) | IN(MEMBER)))
			disconnect_host(p, i, p->now_ms);
	p->ring[0] = '\0';
	p->is_new_ring = p->is_reviewed = p->is_admitted = p->has_begun = false;
}

/* ---- Starting nodes ---- */

/* Return whether host i should join as a non-voting client, as the second of
 * two hosts does. Two voters tolerate no failure, whereas one voter with a
 * client tolerates the loss of the client. */
static bool should_be_client(const struct plan *p, size_t i)
{
	size_t n_members = 0, n_new = 0;

	for (size_t k = 0; k < p->n_hosts; k++) {
		if (!host_has_ring(p, k, p->ring))
			n_new += is_in(p, k, PARTICIPATING);
		else if (plan_node(p, k)->n_members > n_members)
			n_members = plan_node(p, k)->n_members;
	}
	/* Also count the hosts, because the first node's member count may lag. */
	if (n_members + n_new > 2 || count_hosts(p, PARTICIPATING) > 2)
		return false;
	/* After a repair, a node has state but no ring ID yet. It keeps its role. */
	if (p->goal == GOAL_UP && plan_node(p, i)->has_state)
		return plan_node(p, i)->is_client;
	return host_has_ring(p, i, p->ring) ? plan_node(p, i)->is_client
					    : p->ring[0] != '\0';
}

static void start_node(struct plan *p, size_t i)
{
	struct plan_host *h = &p->hosts[i];

	h->start = (struct start){.is_guest = p->is_guest,
				  .is_client = !p->is_guest &&
					       should_be_client(p, i)};
	h->has_no_state = false;
	if (census_has_other_ring(p, i)) {
		h->why[0] = '\0';
		report_host(
			p, i,
			"it has a separate run of this batch, which is "
			"stopped and discarded because the other hosts went "
			"on without it");
		h->why[0] = '\0'; /* so that a later failure is reported too */
	}
	memcpy(h->start.name, h->name, sizeof(h->name));
	if (!host_has_ring(p, i, p->ring))
		memcpy(h->start.replaces, plan_node(p, i)->ring, ID_SIZE);
	if (!host_has_ring(p, i, p->ring) && p->ring[0] == '\0')
		h->via = PLAN_NOBODY;
	assert(h->start.replaces[0] == '\0' || p->goal == GOAL_BATCH);
	set_state_and_act(p, i, HOST_STARTING, ACT_START);
}

static void start_existing_nodes(struct plan *p)
{
	for (size_t i = 0; i < p->n_hosts; i++) {
		struct plan_host *h = &p->hosts[i];

		/* Reconnect, so that the client is promoted to a voter. */
		if (is_ready(p, i) && !p->is_guest && h->start.is_client &&
		    !should_be_client(p, i))
			disconnect_host(p, i, p->now_ms);
		if (!is_in(p, i, IN(GREETED)))
			continue;
		h->via = PLAN_NOBODY;
		if (host_has_ring(p, i, p->ring))
			start_node(p, i);
		else if (p->is_guest)
			exclude_host(
				p, i,
				"it is not in the ring of 'ringfs up', which "
				"has this batch; add it with 'ringfs up'");
		else if (p->goal == GOAL_UP && plan_node(p, i)->ring[0] != '\0')
			exclude_host(
				p, i,
				"it has a state of another ring; to delete "
				"that state directory: ringfs down --remove "
				"HOST");
	}
}

static void add_targets(struct plan *p, size_t i, unsigned states)
{
	struct plan_host *h = &p->hosts[i];

	for (size_t k = 0; k < p->n_hosts && h->n_targets < PROBES_MAX; k++)
		if (k != i && is_in(p, k, states) &&
		    (is_ready(p, k) || !is_in(p, k, IN(MEMBER))))
			h->targets[h->n_targets++] = k;
}

/* Let all new hosts test their connections together. Wait until no node is
 * starting, because a port is closed while an agent hands it over to its
 * daemon. */
static void probe_new_hosts(struct plan *p)
{
	if (count_hosts(p, ADMITTING) > 0 ||
	    (p->ring[0] != '\0' && first_ready(p) == PLAN_NOBODY))
		return;
	for (size_t i = 0; i < p->n_hosts; i++) {
		if (!is_in(p, i, IN(GREETED)))
			continue;
		p->hosts[i].n_targets = 0;
		add_targets(p, i, IN(MEMBER));
		add_targets(p, i, IN(GREETED) | IN(PROBING));
		if (p->hosts[i].n_targets == 0)
			set_host_state(p, i, HOST_PROBED);
		else
			set_state_and_act(p, i, HOST_PROBING, ACT_PROBE);
	}
}

static bool cannot_reach(const struct plan *p, size_t from, size_t to)
{
	const struct plan_host *h = &p->hosts[from];

	for (size_t t = 0; t < h->n_targets; t++)
		if (h->targets[t] == to && !h->reaches[t])
			return !is_in(p, from, IN(MEMBER));
	return false;
}

/* Count the hosts in `states` that cannot reach host i, or that it cannot
 * reach. *other is set to the last of them. */
static size_t count_unreachable_peers(const struct plan *p, size_t i,
				      unsigned states, size_t *other)
{
	size_t n = 0;

	for (size_t k = 0; k < p->n_hosts; k++) {
		if (is_in(p, k, states) &&
		    (cannot_reach(p, i, k) || cannot_reach(p, k, i))) {
			*other = k;
			n++;
		}
	}
	return n;
}

/* --port does not move a node that has peers. */
static void reject_unreachable(struct plan *p, size_t i, size_t other)
{
	size_t from = cannot_reach(p, i, other) ? i : other,
	       to = i + other - from;
	char why[WHY_SIZE];

	snprintf(
		why, sizeof(why),
		"%.100s cannot reach port %u of %.100s; open that port for TCP "
		"and UDP%s",
		p->hosts[from].name, plan_node(p, to)->port, p->hosts[to].name,
		plan_node(p, to)->n_members > 1
			? ""
			: ", or name an open one with --port");
	plan_failed(p, i, why, true);
}

/* Accept hosts that all reach each other, the best connected first. */
static void select_hosts(struct plan *p)
{
	while (count_hosts(p, IN(PROBING)) == 0 &&
	       count_hosts(p, IN(PROBED)) > 0) {
		size_t best = PLAN_NOBODY, fewest = SIZE_MAX, other = 0;

		for (size_t i = 0; i < p->n_hosts; i++) {
			size_t n =
				is_in(p, i, IN(PROBED))
					? count_unreachable_peers(
						  p, i, PARTICIPATING, &other)
					: SIZE_MAX;

			if (n < fewest) {
				fewest = n;
				best = i;
			}
		}
		if (count_unreachable_peers(p, best, IN(MEMBER) | IN(ACCEPTED),
					    &other) > 0)
			reject_unreachable(p, best, other);
		else
			set_host_state(p, best, HOST_ACCEPTED);
	}
}

static void join_ring(struct plan *p, size_t i)
{
	struct plan_host *h = &p->hosts[i];

	for (h->via = 0; h->via < h->n_targets; h->via++) {
		if (h->reaches[h->via] && is_ready(p, h->targets[h->via])) {
			start_node(p, i);
			return;
		}
	}
	set_host_state(p, i, HOST_GREETED);
}

/* Bootstrap a ring on host i. For `up`, first rule out an existing ring: a
 * duplicate would be permanent, whereas for a batch it only repeats work. */
static void bootstrap_ring(struct plan *p, size_t i)
{
	char why[WHY_SIZE];

	for (size_t k = 0; k < p->n_hosts && p->goal == GOAL_UP; k++) {
		if (k == i || p->hosts[k].has_no_state)
			continue;
		snprintf(why, sizeof(why),
			 "no ring is founded, since %s may have one and could "
			 "not be checked; if it has none, leave that host out, "
			 "and add it later",
			 p->hosts[k].name);
		print_message(p, why);
		plan_end(p, END_DETACH, 1);
		return;
	}
	start_node(p, i);
}

static void start_accepted(struct plan *p)
{
	for (size_t i = 0; i < p->n_hosts && p->ending == END_NONE; i++) {
		if (!is_in(p, i, IN(ACCEPTED)))
			continue;
		if (p->ring[0] != '\0')
			join_ring(p, i);
		else if (count_hosts(p, IN(STARTING)) == 0)
			bootstrap_ring(p, i);
	}
}

/* ---- The goals ---- */

/* Return whether all members are ready, and each knows of three voters, or of
 * as many as there are non-client members. */
static bool has_enough_voters(const struct plan *p)
{
	size_t n_voters = SIZE_MAX, n_needed = 0;

	for (size_t i = 0; i < p->n_hosts; i++) {
		if (!is_in(p, i, IN(MEMBER)))
			continue;
		if (!is_ready(p, i))
			return false;
		n_needed += !plan_node(p, i)->is_client;
		n_voters = least(n_voters, plan_node(p, i)->n_voters);
	}
	return n_voters >= least(n_needed, 3);
}

/* A daemon that has refused its upgrade still serves the ring, and may have the
 * only copy of the keys. Do not advise deleting that ring. */
static const char *why_not_ready(const struct plan *p, size_t i)
{
	for (size_t k = 0; k < p->n_hosts && !is_in(p, i, IN(MEMBER)); k++)
		if (is_in(p, k, IN(AWAY)) && plan_node(p, k)->is_ready)
			return "it cannot join the ring until the errors of "
			       "the other hosts are fixed";
	return "the ring has no majority; name more of its hosts, or delete "
	       "the ring: ringfs down --remove --force HOST...";
}

static void step_ringfs_up(struct plan *p)
{
	bool is_settled = count_hosts(p, JOINING) == 0 && has_enough_voters(p);

	if (p->ending != END_NONE)
		return;
	if (count_hosts(p, ADMITTING | IN(CONNECTING)) > 0)
		p->busy_ms = p->now_ms;
	if (!is_settled &&
	    count_hosts(p, ADMITTING | IN(CONNECTING) | IN(MEMBER)) > 0 &&
	    p->now_ms < p->busy_ms + SETTLE_MS)
		return;
	for (size_t i = 0; i < p->n_hosts; i++)
		if (is_in(p, i, PARTICIPATING) && !is_ready(p, i))
			report_host(p, i, why_not_ready(p, i));
	if (!is_settled && p->status == 0)
		print_message(p,
			      "the nodes run, but some have not become voters");
	plan_end(p, END_DETACH, is_settled ? p->status : 1);
}

/* Return why the node of host i must not be removed, or NULL. */
static const char *why_not_removable(const struct plan *p, size_t i,
				     enum removal removal)
{
	unsigned n_unfinished = plan_node(p, i)->n_unfinished;

	if (removal == REMOVAL_LOSES_QUORUM)
		return "its node is stopped, so it cannot pass its vote to the "
		       "remaining hosts; 'ringfs up' starts it; to delete the "
		       "whole ring, name all its hosts, even unreachable ones";
	if (removal == REMOVAL_START_AND_LEAVE && !p->is_forced)
		return "its node is stopped, so it cannot pass its vote to the "
		       "remaining hosts; --force starts it for that, and "
		       "removes it even if keys are unfinished";
	if (p->is_forced || n_unfinished == 0)
		return NULL;
	return n_unfinished == COUNT_UNKNOWN
		       ? "its node cannot say whether keys are unfinished; "
			 "'ringfs up' starts it"
		       : "its ring has unfinished keys";
}

static void step_ringfs_remove(struct plan *p)
{
	bool is_refused = false, loses_vote = false;

	for (size_t i = 0; i < p->n_hosts; i++) {
		if (!is_in(p, i, HAS_AGENT) || !plan_node(p, i)->has_state)
			continue;
		enum removal removal = removal_check(p, i);
		const char *why = why_not_removable(p, i, removal);

		p->hosts[i].must_leave = removal != REMOVAL_DELETE;
		loses_vote |= why != NULL && removal >= REMOVAL_START_AND_LEAVE;
		is_refused |= why != NULL;
		if (why != NULL)
			report_host(p, i, why);
	}
	if (loses_vote)
		print_message(p, "nothing was removed");
	else if (is_refused)
		print_message(
			p,
			"nothing was removed; use --force to remove the nodes "
			"even if keys are unfinished");
	plan_end(p, is_refused ? END_DETACH : END_DESTROY, p->status);
}

/* Return whether to keep waiting for the ring to get three voters. Also wait
 * for a host that has failed to join, because the cause may be that the first
 * node has died. */
static bool is_forming(const struct plan *p)
{
	size_t n_members = count_hosts(p, IN(MEMBER)), n_slow = 0;
	size_t n_coming = count_hosts(p, IN(GREETED) | ADMITTING);

	for (size_t i = 0; i < p->n_hosts; i++) {
		if (p->hosts[i].may_have_files)
			n_coming += is_in(p, i, IN(AWAY) | IN(CONNECTING));
		else
			n_slow += is_in_first_login(p, i);
	}
	bool may_grow = n_coming > 0 || n_members + n_slow >= 3;

	return p->now_ms < p->busy_ms + VOTERS_MS &&
	       (!has_enough_voters(p) || (n_members < 3 && may_grow));
}

static void manage_reader(struct plan *p, size_t ready)
{
	if (p->reader != PLAN_NOBODY && is_ready(p, p->reader))
		p->reader_ms = p->now_ms;
	if (p->reader != PLAN_NOBODY && p->now_ms > p->reader_ms + READER_MS)
		plan_failed(p, p->reader, "it is cut off from the other hosts",
			    true);
	size_t i = p->reader != PLAN_NOBODY ? p->reader : ready;

	if (p->hosts[i].report.is_closed &&
	    (p->is_reviewed || p->is_admitted)) {
		p->hosts[i].report.is_closed = false;
		p->act(p->data, ACT_REOPEN, i);
	}
	if (p->reader == PLAN_NOBODY) {
		p->reader = i;
		p->reader_ms = p->now_ms;
		p->act(p->data, ACT_READ, i);
	}
}

static void accept_pending_jobs(struct plan *p)
{
	for (size_t i = 0; i < p->n_hosts; i++) {
		struct plan_host *h = &p->hosts[i];

		if (!is_in(p, i, HAS_AGENT) || !h->report.is_pending ||
		    h->is_accepting)
			continue;
		h->is_accepting = true;
		p->act(p->data, ACT_ACCEPT, i);
	}
}

static void manage_workers(struct plan *p, size_t ready)
{
	bool lacks_voters = !p->has_begun && p->n_hosts >= 3 &&
			    plan_node(p, ready)->n_voters < 3;

	if ((p->is_new_ring || lacks_voters) && is_forming(p))
		return;
	p->is_new_ring = false;
	if (!p->is_admitted)
		return;
	if (lacks_voters)
		print_message(
			p,
			"warning: the batch has no failover yet, because fewer "
			"than three hosts have joined it");
	p->has_begun = true;
	for (size_t i = 0; i < p->n_hosts; i++) {
		if (!is_ready(p, i) || p->hosts[i].works ||
		    p->hosts[i].report.is_pending)
			continue;
		p->hosts[i].works = true;
		p->act(p->data, ACT_WORK, i);
	}
}

/* Return the exit status of a batch that cannot run: that of the command check
 * if it failed in the same way on all hosts, and otherwise 69. */
static int failure_status(const struct plan *p)
{
	unsigned status = p->hosts[0].report.command_status;

	for (size_t i = 0; i < p->n_hosts; i++)
		if (p->hosts[i].report.command_status != status)
			return EX_UNAVAILABLE;
	return status != 0 ? (int)status : EX_UNAVAILABLE;
}

/* End the batch if no member can start the program, and no host is joining. */
static void end_if_unable(struct plan *p)
{
	unsigned status = 0;

	for (size_t i = 0; i < p->n_hosts; i++) {
		if (is_in_first_login(p, i))
			return;
		if (!is_in(p, i, PARTICIPATING))
			continue;
		status = p->hosts[i].report.command_status;
		if (status == 0)
			return;
	}
	if (status == 0)
		return;
	print_message(
		p, "no worker is left, because no host can start the program");
	plan_end(p, END_PAUSE, (int)status);
}

static void step_batch(struct plan *p)
{
	size_t ready = first_ready(p);
	bool may_recover = count_hosts(p, JOINING | IN(MEMBER)) > 0;

	for (size_t i = 0; i < p->n_hosts; i++)
		may_recover |= p->hosts[i].retry_ms <= p->now_ms + MINUTE_MS &&
			       is_in(p, i, IN(AWAY)) &&
			       (p->has_served || p->ring[0] != '\0');
	if (p->is_accepted || p->is_admitted)
		accept_pending_jobs(p);
	if (ready != PLAN_NOBODY) {
		if (!p->has_served)
			p->reader_ms = p->now_ms;
		p->has_served = true;
		p->has_reported_wait = false;
		p->ready_ms = p->now_ms;
		manage_reader(p, ready);
		manage_workers(p, ready);
		end_if_unable(p);
	} else if (!may_recover || p->now_ms > p->ready_ms + GIVE_UP_MS) {
		print_message(
			p, may_recover
				   ? "timed out waiting for a majority of the "
				     "batch's hosts"
				   : "no host can take part in the batch");
		plan_end(p, END_DETACH, failure_status(p));
	} else if (p->now_ms > p->ready_ms + WAIT_NOTICE_MS &&
		   !p->has_reported_wait) {
		p->has_reported_wait = true;
		print_message(
			p,
			"waiting for a majority of the batch's hosts, for up "
			"to "
			"5 minutes; the batch continues when they are back; "
			"only if they are gone for good, start over with "
			"--fresh, "
			"and without --resume");
	}
}

static void report_missed_stop(struct plan *p)
{
	bool is_closed = false;

	for (size_t i = 0; i < p->n_hosts; i++)
		is_closed |=
			is_in(p, i, IN(ENDED)) && p->hosts[i].report.is_closed;
	print_message(
		p,
		is_closed
			? "some hosts were not reached; they start no more "
			  "items, and stop their commands once they reach "
			  "the other hosts"
			: "warning: some hosts were not reached, and may go on "
			  "with the batch; to stop them, resume it when they "
			  "are back, and press ^C");
}

static void step_ending(struct plan *p)
{
	p->closes_queue =
		p->ending == END_PAUSE && census_may_have_workers_left(p);
	if (p->closes_queue && p->now_ms < p->ending_ms + STOP_MS)
		return;
	for (size_t i = 0; i < p->n_hosts; i++) {
		if (is_in(p, i, HAS_AGENT))
			set_state_and_act(p, i, HOST_ENDING, ACT_END);
		if (!is_in(p, i, IN(CONNECTING)))
			continue;
		uint64_t patience_ms = p->hosts[i].may_have_files
					       ? 2 * SLOW_HOST_MS
					       : SLOW_HOST_MS;

		if (p->now_ms >= p->ending_ms + patience_ms)
			plan_failed(p, i, "it has not answered", false);
	}
	p->is_over = count_hosts(p, IN(AWAY) | IN(ENDED)) == p->n_hosts;
	if (p->is_over && p->closes_queue && p->ring[0] != '\0')
		report_missed_stop(p);
}

void plan_begin(struct plan *p)
{
	assert(p->n_hosts > 0);
	p->reader = PLAN_NOBODY;
	for (size_t i = 0; i < p->n_hosts; i++)
		p->act(p->data, ACT_CONNECT, i);
}

static void step_ring(struct plan *p)
{
	start_over_if_ring_lost(p);
	choose_ring(p);
	consider_resuming(p);
	consider_starting_over(p);
	start_over_if_ring_lost(p);
	choose_ring(p);
	for (size_t i = 0; i < p->n_hosts; i++)
		if (is_in(p, i, IN(AWAY)) && p->now_ms >= p->hosts[i].retry_ms)
			set_state_and_act(p, i, HOST_CONNECTING, ACT_CONNECT);
	start_existing_nodes(p);
	start_accepted(p);
	probe_new_hosts(p);
	select_hosts(p);
	start_accepted(p);
}

/* Return false while a batch that must exist was not found. Give up once all
 * hosts have answered. */
static bool find_batch(struct plan *p)
{
	for (size_t i = 0; i < p->n_hosts; i++)
		p->must_exist &= p->hosts[i].report.state == STATE_NEW &&
				 !p->hosts[i].report.has_queue;
	if (!p->must_exist || count_hosts(p, IN(CONNECTING)) > 0)
		return !p->must_exist;
	bool have_all_answered = count_hosts(p, HAS_AGENT) == p->n_hosts;

	print_message(p, have_all_answered
				 ? "no host has this batch; it may have ended "
				   "or expired"
				 : "no host that has answered has this batch");
	plan_end(p, END_DETACH, have_all_answered ? EX_USAGE : EX_UNAVAILABLE);
	return false;
}

void plan_step(struct plan *p, uint64_t now_ms)
{
	assert(now_ms >= p->now_ms);
	p->now_ms = now_ms;
	if (!p->is_decided && p->ending == END_NONE &&
	    have_enough_answered(p) && find_batch(p)) {
		p->is_decided = true;
		p->is_guest =
			p->goal == GOAL_BATCH && census_should_use_up_ring(p);
		warn_of_unlisted_voters(p);
	}
	if (p->is_decided && p->ending == END_NONE) {
		if (p->goal == GOAL_UP || p->goal == GOAL_BATCH)
			step_ring(p);
		if (p->goal == GOAL_UP)
			step_ringfs_up(p);
		else if (p->goal == GOAL_BATCH)
			step_batch(p);
		else if (p->goal == GOAL_REMOVE)
			step_ringfs_remove(p);
		else
			plan_end(p,
				 p->goal == GOAL_STOP ? END_STOP : END_DESTROY,
				 p->status);
	}
	if (p->ending != END_NONE)
		step_ending(p);
}

enum ending plan_ending(const struct plan *p, size_t host)
{
	return p->ending == END_DESTROY && p->hosts[host].must_leave
		       ? END_LEAVE
		       : p->ending;
}

/* ---- Events ---- */

/* Give up because a host refuses the job. With CONFLICT_QUEUE, the caller connects
 * again. */
static void refuse(struct plan *p, size_t host)
{
	const struct report *r = &p->hosts[host].report;

	if (is_in(p, host, IN(GREETED)))
		set_host_state(p, host, HOST_EXCLUDED);
	if (p->ending != END_NONE)
		return;
	if (r->conflict != CONFLICT_QUEUE)
		report_host(p, host, r->error);
	p->refusal = r;
	/* With CONFLICT_DETACHED, our own batch is new, and has nothing to keep. */
	plan_end(p, r->conflict == CONFLICT_DETACHED ? END_REMOVE : END_DETACH,
		 r->conflict == CONFLICT_IN_USE ? EX_TEMPFAIL : EX_CONFIG);
}

void plan_reported(struct plan *p, size_t host, const struct report *r)
{
	struct plan_host *h = &p->hosts[host];
	char why[WHY_SIZE];

	if (r->lacks_room && !h->report.lacks_room) {
		snprintf(why, sizeof(why),
			 "'%s': no room: it runs no commands until the disk "
			 "of %.400s has %d MiB free",
			 h->name, r->mount, WORK_FREE_MIB);
		print_message(p, why);
	}
	h->report = *r;
	/* A host may learn the queue's name only when its node is ready. */
	if (r->conflict == CONFLICT_QUEUE && !p->has_served &&
	    is_in(p, host, HAS_AGENT))
		refuse(p, host);
	/* Another caller may have come while the job was pending. */
	if (r->conflict != CONFLICT_NONE && h->is_accepting && !p->is_admitted)
		refuse(p, host);
	if (!is_in(p, host, IN(CONNECTING)))
		return;
	h->has_no_state = !r->own.has_state;
	for (size_t i = 0; i < p->n_hosts; i++) {
		if (!is_in(p, i, HAS_AGENT) ||
		    strcmp(p->hosts[i].report.id, r->id) != 0)
			continue;
		snprintf(why, sizeof(why), "it is the same host as %s",
			 p->hosts[i].name);
		/* If the host has node state, its other entry in p->hosts accounts
		 * for it. */
		h->has_no_state = true;
		plan_failed(p, host, why, false);
		return;
	}
	set_host_state(p, host, HOST_GREETED);
	if (p->goal == GOAL_BATCH)
		census_add_voters(p, &r->own);
	h->may_have_files |= r->own.ring[0] != '\0' || r->was_guest;
	/* Once a reader was chosen, a conflict only excludes this host. */
	if (r->conflict != CONFLICT_NONE && !p->has_served)
		refuse(p, host);
	else if (r->error[0] != '\0')
		exclude_host(p, host, r->error);
}

void plan_probed(struct plan *p, size_t host, const bool *reaches)
{
	struct plan_host *h = &p->hosts[host];

	if (!is_in(p, host, IN(PROBING)))
		return;
	memcpy(h->reaches, reaches, h->n_targets * sizeof(*reaches));
	set_host_state(p, host, HOST_PROBED);
}

void plan_started(struct plan *p, size_t host)
{
	struct plan_host *h = &p->hosts[host];

	if (!is_in(p, host, IN(STARTING)))
		return;
	h->may_have_files = true;
	if (p->ring[0] == '\0') {
		memcpy(p->ring, plan_node(p, host)->ring, sizeof(p->ring));
		p->is_new_ring = p->goal == GOAL_BATCH;
		p->busy_ms = p->ready_ms = p->now_ms;
	}
	if (!host_has_ring(p, host, p->ring)) {
		plan_failed(p, host, "another ring was started there", true);
		return;
	}
	h->why[0] = '\0';
	set_host_state(p, host, HOST_MEMBER);
}

void plan_stopped(struct plan *p, size_t host)
{
	p->hosts[host].has_stopped = true;
}

void plan_ended(struct plan *p, size_t host)
{
	plan_stopped(p, host);
	if (is_in(p, host, IN(ENDING)))
		set_state_and_act(p, host, HOST_ENDED, ACT_DISCONNECT);
}

void plan_declined(struct plan *p, size_t host)
{
	p->hosts[host].has_no_state = !p->hosts[host].report.own.has_state;
}

void plan_failed(struct plan *p, size_t host, const char *why,
		 bool is_transient)
{
	struct plan_host *h = &p->hosts[host];

	if (is_in(p, host, IN(AWAY) | IN(ENDED)))
		return;
	h->may_have_files |= is_in(p, host, IN(STARTING));
	report_host(p, host, why);
	disconnect_host(
		p, host,
		is_transient && p->goal == GOAL_BATCH
			? p->now_ms + (RETRY_MS << least(h->n_failures++, 4))
			: UINT64_MAX);
}

void plan_admitted(struct plan *p)
{
	p->is_admitted = true;
}

void plan_end(struct plan *p, enum ending ending, int status)
{
	if (p->ending != END_NONE)
		return;
	p->ending = ending;
	p->ending_ms = p->now_ms;
	p->status = status;
	p->reader = PLAN_NOBODY;
	for (size_t i = 0; p->goal == GOAL_BATCH && i < p->n_hosts; i++) {
		struct plan_host *h = &p->hosts[i];
		bool may_log_in =
			h->may_have_files || h->retry_ms != UINT64_MAX;

		h->may_have_files |= !h->has_no_state && census_was_voter(p, i);
		if (ending == END_PAUSE && is_in(p, i, HAS_AGENT))
			p->act(p->data, ACT_STOP, i);
		/* Try a lost host once more: it may be back, and running commands. */
		if (ending != END_DETACH && is_in(p, i, IN(AWAY)) &&
		    h->may_have_files && may_log_in)
			set_state_and_act(p, i, HOST_CONNECTING, ACT_CONNECT);
	}
}
