/* SPDX-License-Identifier: MIT */
/* Gathers the facts about absent members for retirement.c, and remembers who has
 * retired. Most of these facts come from the log, so the nodes agree on them, and
 * have them again after a restart. */
#include "ring/absent.h"

#include <string.h>

#include "gossip/base/util.h"
#include "ring/node/retirement.h"
#include "ring/ring_impl.h"

#define REVIEW_MS 1000

/* Return how long m has been absent. If this process has seen m alive, use
 * SWIM's time, because a member can run without being up in the log. Otherwise
 * use the log's time, which survives a restart of this node. */
static uint64_t absent_ms(const struct ring *r, const struct member *m,
			  const struct ring_node *node)
{
	if (m->was_alive)
		return r->now_ms - m->since_ms;
	if (node == NULL)
		return UINT64_MAX;
	uint64_t down_ms = machine_down_ms(r->keys, node->index);

	return most(ring_log_ms(r), down_ms) - down_ms;
}

static const char *name_of(const struct ring *r, const struct member *m,
			   const struct ring_node *node)
{
	if (node != NULL)
		return node->name;
	return r->config.name_of != NULL
		       ? r->config.name_of(r->config.data, &m->id)
		       : NULL;
}

/* Set f->n_up and f->has_lost_name. Only one node with a given name is up at a
 * time, so the one with the highest epoch has replaced the others, even if it
 * has stopped since. */
static void add_facts_from_nodes(const struct ring *r, const char *name,
				 uint64_t epoch, struct retirement_facts *f)
{
	const struct ring_node *other = NULL;

	while ((other = machine_next_node(r->keys, other)) != NULL) {
		f->n_up += other->up;
		f->has_lost_name |= name != NULL && other->epoch > epoch &&
				    strcmp(other->name, name) == 0;
	}
}

/* The log has no record of a member that never came up, or whose slot was
 * reused after a day. Such a member is assumed to be elastic if this node
 * is. */
static enum ring_retirement evaluate_retirement(const struct ring *r,
						const struct member *m)
{
	const struct ring_node *node =
		machine_node(r->keys, machine_find_node(r->keys, &m->id));
	const struct group_server *server = log_server_of(r, &m->id);
	struct retirement_facts f = {
		.previous = m->retirement,
		.state = m->state,
		.absent_ms = absent_ms(r, m, node),
		.is_up = node != NULL && node->up,
		.is_voter = server != NULL && server->role == RING_ROLE_VOTER,
		.has_keys = node != NULL && node->n_keys > 0,
		.is_elastic = node != NULL ? node->voting.is_elastic
					   : r->config.voting.is_elastic,
		.has_stopped = node != NULL && node->voting.is_retiring,
		.n_voters = r->log.status.n_voters,
		.n_expected = r->config.expect,
		.are_voters_working = status_are_voters_working(r)};

	add_facts_from_nodes(r, name_of(r, m, node),
			     node != NULL ? node->epoch : 0, &f);
	return retirement_decide(&f);
}

static bool is_absent(const struct member *m)
{
	return m->state != MEMBER_ALIVE && m->state != MEMBER_FORGOTTEN;
}

enum ring_retirement ring_retirement(const struct ring *r,
				     const struct gossip_id *id)
{
	const struct member *m = member_find(r, id);

	return m != NULL && is_absent(m) ? evaluate_retirement(r, m)
					 : RING_NOT_RETIRED;
}

bool ring_is_keyring_exempt(const struct ring *r, const struct gossip_id *id)
{
	enum ring_retirement why = ring_retirement(r, id);

	return why == RING_RETIRED_STOPPED || why == RING_RETIRED_REPLACED;
}

size_t ring_voters(const struct ring *r, struct gossip_id *ids, size_t max)
{
	size_t n = 0;

	for (size_t i = 0; i < r->log.n_servers && n < max; i++)
		if (r->log.servers[i].role == RING_ROLE_VOTER)
			ids[n++] = r->log.servers[i].node;
	return n;
}

/* This does nothing while the node is catching up, because a retirement that is
 * based on outdated state would be remembered. */
void absent_run(struct ring *r)
{
	if (r->now_ms < r->members.review_ms || !ring_is_shown(r))
		return;
	r->members.review_ms = r->now_ms + REVIEW_MS;
	for (size_t i = 0; i < r->members.n; i++) {
		struct member *m = r->members.items[i];
		enum ring_retirement now = ring_retirement(r, &m->id);

		if (now != m->retirement)
			out_status(r);
		m->retirement = now;
	}
}
