/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/hosts/removal.h"

#include <stdlib.h>

#include "fs/cli/batch/hosts/census.h"
#include "gossip/base/util.h"

/* After a crash, the age of a node's record is unknown. */
static bool is_newer(const struct node_facts *a, const struct node_facts *b)
{
	return b->log_index != 0 ? a->log_index > b->log_index : a->is_ready;
}

/* Return the newest description of the ring of host i. A node that is stopped
 * or partitioned may have missed a change of the members. */
static const struct node_facts *newest_view(const struct plan *p, size_t i)
{
	const struct node_facts *view = plan_node(p, i);

	for (size_t k = 0; k < p->n_hosts; k++)
		if (host_has_ring(p, k, view->ring) &&
		    is_newer(plan_node(p, k), view))
			view = plan_node(p, k);
	return view;
}

static bool contains(const unsigned *digests, size_t n, unsigned digest)
{
	for (size_t i = 0; i < n; i++)
		if (digests[i] == digest)
			return true;
	return false;
}

/* Return whether the user has listed all members of a ring. A host that is
 * unreachable, or whose node is already deleted, stands for the member that
 * `up` would have named after it. */
static bool lists_all_members(const struct plan *p,
			      const struct node_facts *view)
{
	unsigned *listed = xcalloc(p->n_hosts, sizeof(*listed));
	size_t n_found = 0;
	bool has_all = true;

	for (size_t i = 0; i < p->n_hosts; i++) {
		const char *name = plan_node(p, i)->name;

		listed[i] = member_digest(name[0] != '\0' ? name
							  : p->hosts[i].name);
		n_found += host_has_ring(p, i, view->ring) || p->is_forced;
	}
	for (size_t v = 0; v < view->n_voters; v++)
		has_all &= contains(listed, p->n_hosts,
				    member_digest(view->voters[v]));
	for (size_t m = 0; m < view->n_digests; m++)
		has_all &= contains(listed, p->n_hosts, view->digests[m]);
	free(listed);
	/* Older releases recorded only the voters by name. */
	return has_all &&
	       (most(view->n_digests, view->n_voters) >= view->n_members ||
		n_found >= view->n_members);
}

static bool is_voter(const struct node_facts *node,
		     const struct node_facts *view)
{
	for (size_t v = 0; v < view->n_voters; v++)
		if (strcmp(view->voters[v], node->name) == 0)
			return true;
	return false;
}

static size_t count_stopped_voters(const struct plan *p,
				   const struct node_facts *view)
{
	size_t n = 0;

	for (size_t i = 0; i < p->n_hosts; i++)
		n += host_has_ring(p, i, view->ring) &&
		     !plan_node(p, i)->is_running &&
		     is_voter(plan_node(p, i), view);
	return n;
}

enum removal removal_check(const struct plan *p, size_t i)
{
	const struct node_facts *view = newest_view(p, i);

	if (!host_has_ring(p, i, view->ring) || lists_all_members(p, view))
		return REMOVAL_DELETE;
	if (plan_node(p, i)->is_running)
		return REMOVAL_LEAVE;
	if (!is_voter(plan_node(p, i), view))
		return REMOVAL_DELETE;
	return 2 * count_stopped_voters(p, view) < view->n_voters
		       ? REMOVAL_START_AND_LEAVE
		       : REMOVAL_LOSES_QUORUM;
}
