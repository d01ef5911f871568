/* SPDX-License-Identifier: MIT */
/* The other servers, as they are known here. */
#include "ring/log/group_impl.h"

#include "gossip/base/mem.h"
#include "gossip/base/util.h"

#define PEERS_MAX 64

const struct raft_server *group_net_server(const struct group *g,
					   uint64_t server)
{
	const struct raft_configuration *c = libraft_servers(g);

	for (unsigned i = 0; i < c->n; i++)
		if (c->servers[i].id == server)
			return &c->servers[i];
	return NULL;
}

bool group_is_alone(const struct group *g)
{
	const struct raft_configuration *c = libraft_servers(g);

	return c->n == 1 && c->servers[0].id == group_server_id(g) &&
	       c->servers[0].role == RAFT_VOTER;
}

struct peer *group_net_peer(const struct group *g, uint64_t server)
{
	for (size_t i = 0; i < g->n_peers; i++)
		if (g->peers[i]->server == server)
			return g->peers[i];
	return NULL;
}

bool group_net_node(const struct group *g, uint64_t server, const char *address,
		    struct gossip_id *out)
{
	const struct peer *p = group_net_peer(g, server);

	if (server == group_server_id(g))
		*out = g->config.node;
	else if (p != NULL)
		*out = p->node;
	else
		return address != NULL && gossip_id_parse(address, out);
	return true;
}

struct peer *group_net_add(struct group *g, uint64_t server,
			   const struct gossip_id *node)
{
	struct peer *p = group_net_peer(g, server);

	if (p != NULL || g->n_peers == PEERS_MAX)
		return p;
	p = xcalloc(1, sizeof(*p));
	p->server = server;
	p->node = *node;
	p->heard_ms = p->bulk_ms = NEVER;
	g->peers = xrealloc(g->peers, (g->n_peers + 1) * sizeof(*g->peers));
	g->peers[g->n_peers++] = p;
	return p;
}

uint64_t group_net_match(const struct group *g, const struct peer *p)
{
	raft_index match = 0;

	raft_match_index((struct raft *)&g->raft, p->server, &match);
	return match;
}

bool group_net_is_silent(const struct group *g, const struct peer *p)
{
	return p->heard_ms == NEVER || g->now_ms - p->heard_ms > SILENT_MS;
}

bool group_net_has_backlog(const struct group *g, const struct gossip_id *to)
{
	return g->config.has_backlog != NULL &&
	       g->config.has_backlog(g->config.data, to);
}

bool group_net_hears(const struct group *g, const struct peer *p)
{
	return p != NULL && p->heard_ms != NEVER &&
	       g->now_ms - p->heard_ms < group_election_ms(g);
}

/* A voter whose disk is full writes nothing, not even that a key is finished.
 * So keys may only be added while the voters that have room for them are a
 * majority by themselves. A voter that is not heard does not count as one of
 * these: the low ones have to write in its place. */
bool group_lacks_room(const struct group *g)
{
	const struct raft_configuration *c = libraft_servers(g);
	unsigned n_voters = 0, n_low = 0, n_ready = 0;

	for (unsigned i = 0; i < c->n; i++) {
		if (c->servers[i].role != RAFT_VOTER)
			continue;
		const struct peer *p = group_net_peer(g, c->servers[i].id);
		bool is_self = c->servers[i].id == group_server_id(g);
		bool is_low =
			is_self ? g->free_bytes == 0 : p != NULL && p->is_low;

		n_voters++;
		n_low += is_low;
		n_ready += !is_low && (is_self || group_net_hears(g, p));
	}
	return n_low > 0 && n_ready <= n_voters / 2;
}

uint64_t group_committed_bytes(const struct group *g, uint64_t after,
			       uint64_t last)
{
	last = least(last, raft_commit_index((struct raft *)&g->raft));
	if (after >= last)
		return 0;
	if (tail_at(&g->tail, after + 1) == NULL ||
	    tail_at(&g->tail, last) == NULL)
		return UINT64_MAX;
	return tail_bytes(&g->tail, after, last);
}
