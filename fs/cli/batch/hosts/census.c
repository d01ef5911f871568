/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/hosts/census.h"

const struct node_facts *plan_node(const struct plan *p, size_t host)
{
	const struct report *r = &p->hosts[host].report;

	return p->is_guest ? &r->standing : &r->own;
}

/* A batch stays in the ring in which it started. A new batch uses the ring of
 * `up` if that ring is running and includes all hosts. */
bool census_should_use_up_ring(const struct plan *p)
{
	const char *ring = NULL;
	bool was_guest = false, has_all = true, runs = false;

	for (size_t i = 0; i < p->n_hosts; i++) {
		const struct report *r = &p->hosts[i].report;

		if (!is_in(p, i, IN(GREETED)))
			continue;
		if (r->own.ring[0] != '\0')
			return false;
		ring = ring != NULL ? ring : r->standing.ring;
		has_all &= strcmp(ring, r->standing.ring) == 0;
		runs |= r->standing.is_ready;
		was_guest |= r->was_guest && r->standing.ring[0] != '\0';
	}
	return was_guest || (has_all && runs);
}

/* Return whether the ring on host `holder` can never regain a quorum, because
 * too many of its voters report that they have lost their state. The report of a host
 * that is starting its node is out of date: that node may have become a voter already. */
static bool has_lost_quorum_for_good(const struct plan *p, size_t holder)
{
	const struct node_facts *node = plan_node(p, holder);
	size_t n_lost = 0;

	for (size_t v = 0; v < node->n_voters; v++) {
		bool has_none = false, has_state = false;

		for (size_t i = 0; i < p->n_hosts; i++) {
			if (host_has_ring(p, i, node->ring))
				has_state |= strcmp(plan_node(p, i)->name,
						    node->voters[v]) == 0;
			else if (is_in(p, i, HAS_AGENT & ~IN(STARTING)))
				has_none |= strcmp(p->hosts[i].name,
						   node->voters[v]) == 0;
		}
		n_lost += has_none && !has_state;
	}
	return n_lost > 0 && 2 * (node->n_voters - n_lost) <= node->n_voters;
}

/* A host's list of voters may be outdated. So the quorum counts as lost only if
 * it is lost according to every host that has the ring. */
bool census_may_replace(const struct plan *p, const char *ring)
{
	bool is_wanted = strcmp(ring, p->abandoned) != 0;
	size_t n_holders = 0;

	for (size_t i = 0; i < p->n_hosts; i++) {
		if (!host_has_ring(p, i, ring))
			continue;
		if (is_wanted && !has_lost_quorum_for_good(p, i))
			return false;
		n_holders++;
	}
	return p->goal == GOAL_BATCH && !p->is_guest && n_holders > 0;
}

/* Return the weight of host i in the choice between rings. A ready node counts
 * twice, and one that runs commands outweighs all that do not. */
static size_t weight(const struct plan *p, size_t i)
{
	if (!plan_node(p, i)->is_ready)
		return 1;
	return p->hosts[i].report.state == STATE_RUNNING ? 2 * p->n_hosts : 2;
}

void census_choose_ring(struct plan *p)
{
	size_t best = 0;

	for (size_t i = 0; i < p->n_hosts; i++) {
		const char *ring = plan_node(p, i)->ring;
		size_t score = 0;

		for (size_t k = 0; host_has_ring(p, i, ring) && k < p->n_hosts;
		     k++)
			if (host_has_ring(p, k, ring))
				score += weight(p, k);
		if (score > best && !census_may_replace(p, ring)) {
			best = score;
			memcpy(p->ring, ring, sizeof(p->ring));
		}
	}
}

static bool has_voter(const struct plan *p, const char *ring, const char *name)
{
	for (size_t i = 0; i < p->n_hosts; i++)
		if (host_has_ring(p, i, ring) &&
		    strcmp(plan_node(p, i)->name, name) == 0)
			return true;
	return false;
}

/* Return whether the node on host `holder` is ready, or a majority of its
 * ring's voters have answered. */
static bool sees_majority(const struct plan *p, size_t holder)
{
	const struct node_facts *node = plan_node(p, holder);
	size_t n_present = 0;

	for (size_t v = 0; v < node->n_voters; v++)
		n_present += has_voter(p, node->ring, node->voters[v]);
	return node->is_ready || 2 * n_present > node->n_voters;
}

bool census_lacks_majority(const struct plan *p, const char *ring)
{
	size_t n_holders = 0;

	for (size_t i = 0; i < p->n_hosts; i++) {
		if (is_in_first_login(p, i))
			return false;
		if (!host_has_ring(p, i, ring))
			continue;
		if (sees_majority(p, i))
			return false;
		n_holders++;
	}
	return n_holders > 0;
}

static bool has_work(const struct plan *p, size_t i)
{
	unsigned state = p->hosts[i].report.state;

	return state == STATE_RUNNING || state == STATE_KEPT ||
	       (state == STATE_PAUSED && plan_node(p, i)->n_unfinished > 0);
}

bool census_is_idle(const struct plan *p)
{
	for (size_t i = 0; i < p->n_hosts; i++)
		if (host_has_ring(p, i, p->ring) &&
		    (has_work(p, i) ||
		     p->hosts[i].report.state > STATE_RUNNING))
			return false;
	return true;
}

bool census_has_other_ring(const struct plan *p, size_t i)
{
	const char *ring = plan_node(p, i)->ring;

	return host_has_ring(p, i, ring) && !host_has_ring(p, i, p->ring) &&
	       has_work(p, i) && sees_majority(p, i) &&
	       !census_may_replace(p, ring);
}

/* ---- Hosts that are known only as voters ---- */

static size_t find_host(const struct plan *p, const char *node)
{
	for (size_t i = 0; i < p->n_hosts; i++)
		if (strcmp(p->hosts[i].name, node) == 0 ||
		    strcmp(p->hosts[i].report.own.name, node) == 0)
			return i;
	return PLAN_NOBODY;
}

void census_add_voters(struct plan *p, const struct node_facts *node)
{
	for (size_t v = 0; node->ring[0] != '\0' && v < node->n_voters; v++) {
		size_t k = 0;

		while (k < p->n_voters &&
		       strcmp(p->voters[k], node->voters[v]) != 0)
			k++;
		if (k == p->n_voters && k < VOTERS_MAX)
			memcpy(p->voters[p->n_voters++], node->voters[v],
			       NODE_NAME_SIZE);
	}
}

bool census_was_voter(const struct plan *p, size_t i)
{
	for (size_t v = 0; v < p->n_voters; v++)
		if (find_host(p, p->voters[v]) == i)
			return true;
	return false;
}

bool census_may_have_workers_left(const struct plan *p)
{
	size_t n_members = 0, n_stopped = 0;

	for (size_t i = 0; i < p->n_hosts; i++) {
		const struct plan_host *h = &p->hosts[i];

		if (!h->has_stopped && (h->may_have_files || !h->has_no_state))
			return true;
		n_stopped += h->has_stopped && h->report.own.has_state;
		if (h->report.own.n_members > n_members)
			n_members = h->report.own.n_members;
	}
	/* The ring may have members that -S does not list. */
	return n_stopped < n_members;
}

void plan_put_unlisted_voters(const struct plan *p, struct text *out)
{
	for (size_t v = 0; v < p->n_voters; v++)
		if (find_host(p, p->voters[v]) == PLAN_NOBODY)
			text_printf(out, " %s", p->voters[v]);
}
