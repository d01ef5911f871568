/* SPDX-License-Identifier: MIT */
/* Resolves names into addresses where members may live, and determines our
 * own address. */
#include <assert.h>
#include <errno.h>
#include <string.h>

#include "gossip/gossip_impl.h"
#include "gossip/net/lookup.h"
#include "gossip/net/route.h"

#define RESOLVE_US     SECOND /* the first pause; later ones double */
#define RESOLVE_MAX_US (60 * SECOND)
/* Shorter limits: while this node has no cluster, and while status compares the
 * addresses with those of the voters. */
#define RESOLVE_JOINING_US (2 * SECOND)
#define RESOLVE_LISTED_US  (10 * SECOND)

/* ---- Our own address ---- */

/* A machine may resolve its own name to all its addresses, including those of
 * bridges that no other machine reaches. */
static bool is_one_of_several_own(const struct join *j, unsigned i)
{
	if (!route_is_local(&j->addrs[i]))
		return false;
	for (unsigned k = 0; k < j->n_addrs; k++)
		if (k != i && route_is_local(&j->addrs[k]))
			return true;
	return false;
}

/* Find the first address that we would try, if one is known already. Prefer one
 * that shows which network the cluster uses. */
static bool find_target(const struct gossip *g, struct gossip_addr *out)
{
	for (const struct join *j = g->joins; j < g->joins + g->n_joins; j++)
		for (unsigned i = 0; i < j->n_addrs; i++)
			if (!is_one_of_several_own(j, i)) {
				*out = j->addrs[i];
				return true;
			}
	if (g->n_kept > 0) {
		*out = g->kept[0].facts->addr;
		return true;
	}
	for (unsigned i = 0; i < g->n_joins; i++)
		if (g->joins[i].n_addrs > 0) {
			*out = g->joins[i].addrs[0];
			return true;
		}
	return false;
}

/* Find the address that packets on the default route leave from. The
 * targets are reserved for documentation, and nobody lives there (RFC 5737,
 * RFC 3849). */
static bool default_route(bool is_ipv6, struct gossip_addr *own)
{
	struct gossip_addr to;

	address_parse(is_ipv6 ? "[2001:db8::1]:9" : "192.0.2.1:9", &to);
	return address_towards(&to, own) == 0 ||
	       address_of_interface(is_ipv6, own) == 0;
}

/* Find the address at which the other members reach us. False while the
 * machine has no network. */
static bool guess_address(const struct gossip *g, bool is_ipv6,
			  struct gossip_addr *own)
{
	struct gossip_addr to;

	return (find_target(g, &to) && address_towards(&to, own) == 0 &&
		!net_addr_is_wildcard(own)) ||
	       default_route(is_ipv6, own);
}

static void set_address(struct gossip *g, const struct gossip_addr *addr)
{
	bool is_new = !gossip_addr_equal(addr, &g->self);

	g->self = *addr;
	net_addr_text(addr, g->address);
	if (!is_new || g->swim == NULL)
		return;
	net_set_self(g->net, addr);
	swim_set_self(g->swim, boot_us(), addr, NULL, 0, &g->swim_out);
	gossip_swim_done(g);
	gossip_log(g, 6, "the other members reach this node at %s", g->address);
}

void gossip_join_look_around(struct gossip *g)
{
	struct gossip_addr own, alone;
	const char *given = g->config.advertise;

	address_parse(given != NULL ? given : g->config.bound, &own);
	g->is_self_guessed = net_addr_is_wildcard(&own);
	bool is_ipv6 = !net_addr_is_ipv4(&own);
	g->is_offline = g->is_self_guessed && !guess_address(g, is_ipv6, &own);
	if (g->is_offline) {
		address_parse(is_ipv6 ? "[::1]:9" : "127.0.0.1:9", &alone);
		memcpy(own.ip, alone.ip, sizeof(own.ip));
	}
	set_address(g, &own);
}

/* Packets to an address of this machine leave from that same address, unless it
 * is a secondary or a link-local one. */
static bool is_of_this_machine(const struct gossip_addr *addr)
{
	struct gossip_addr from = *addr;

	return address_towards(addr, &from) == 0 &&
	       gossip_addr_equal(&from, addr);
}

bool gossip_join_is_self(const struct gossip *g, const struct gossip_addr *addr)
{
	struct gossip_addr bound;

	address_parse(g->config.bound, &bound);
	return gossip_addr_equal(addr, &g->self) ||
	       gossip_addr_equal(addr, &bound) ||
	       (net_addr_is_wildcard(&bound) && addr->port == bound.port &&
		(is_of_this_machine(addr) || route_is_local(addr)));
}

/* The machine may get another address while we run, or its first one after we
 * have started. Without a network we keep the old address: it may come back. */
void gossip_join_check_address(struct gossip *g)
{
	struct gossip_addr own = g->self;

	if (!g->is_self_guessed ||
	    (!g->is_offline && is_of_this_machine(&own)) ||
	    !guess_address(g, !net_addr_is_ipv4(&own), &own))
		return;
	g->is_offline = false;
	set_address(g, &own);
}

/* ---- Addresses to join ---- */

struct join *gossip_join_find(const struct gossip *g, const char *text)
{
	for (unsigned i = 0; i < g->n_joins; i++)
		if (strcmp(g->joins[i].text, text) == 0)
			return (struct join *)&g->joins[i];
	return NULL;
}

int gossip_join_add(struct gossip *g, const char *text, struct join **out)
{
	char host[ADDRESS_HOST_SIZE];
	struct join *j = gossip_join_find(g, text);
	uint16_t port;

	if (address_split(text, host, &port) != 0)
		return -EINVAL;
	if (j == NULL && g->n_joins == JOINS_MAX)
		return -ENOSPC;
	if (j == NULL) {
		j = &g->joins[g->n_joins++];
		*j = (struct join){.text = xstrdup(text), .port = port};
		memcpy(j->host, host, sizeof(host));
		j->is_name = address_parse(text, &j->addrs[0]) != 0;
		j->n_addrs = !j->is_name;
	}
	j->next_us = 0;
	j->wait_us = RESOLVE_US;
	if (out != NULL)
		*out = j;
	return 0;
}

/* True if a known live member has this address; then there is nothing to
 * join. */
static bool is_known(const struct gossip *g, const struct gossip_addr *addr)
{
	struct swim_view view;
	uint32_t at = 0;

	while (swim_next(g->swim, &at, &view))
		if (gossip_addr_equal(&view.facts->addr, addr) &&
		    view.is_verified && view.status <= MEMBER_SUSPECT)
			return true;
	return false;
}

void gossip_join_meet(struct gossip *g, const struct join *j)
{
	if (g->phase != PHASE_MEMBER || g->has_left)
		return;
	for (unsigned i = 0; i < j->n_addrs; i++) {
		if (is_known(g, &j->addrs[i]))
			continue;
		swim_join(g->swim, boot_us(), &j->addrs[i], &g->swim_out);
		gossip_swim_done(g);
	}
}

/* swim takes as many addresses as it has room for. The first member that
 * answers tells us of the others. */
void gossip_join_all(struct gossip *g)
{
	for (size_t i = 0; i < g->n_kept; i++) {
		swim_join(g->swim, boot_us(), &g->kept[i].facts->addr,
			  &g->swim_out);
		gossip_swim_done(g);
	}
	for (unsigned i = 0; i < g->n_joins; i++)
		gossip_join_meet(g, &g->joins[i]);
}

void gossip_join_miss(struct gossip *g)
{
	for (size_t i = 0; i < g->n_kept; i++)
		swim_miss(g->swim, boot_us(), g->kept[i].facts, &g->swim_out);
	gossip_swim_done(g); /* swim_miss() may have removed some members */
}

/* ---- Name resolution ---- */

/* On many machines, /etc/hosts gives the machine's own name a loopback
 * address. Ignore it: otherwise a node that is among those it shall join would
 * advertise that address. */
static bool is_own_name(const struct gossip *g, const struct gossip_addr *addr)
{
	return (g->is_self_guessed || !net_addr_is_loopback(&g->self)) &&
	       net_addr_is_loopback(addr) && addr->port == g->self.port;
}

static bool has_address(const struct join *j, const struct gossip_addr *addr)
{
	for (unsigned i = 0; i < j->n_addrs; i++)
		if (gossip_addr_equal(&j->addrs[i], addr))
			return true;
	return false;
}

/* Replace the addresses of j. The old ones may belong to other hosts by now. */
static void set_addresses(const struct gossip *g, struct join *j,
			  const struct addrinfo *found)
{
	unsigned n = address_list(found, j->port, j->addrs, RESOLVED_MAX);

	j->n_addrs = 0;
	for (unsigned i = 0; i < n; i++)
		if (!is_own_name(g, &j->addrs[i]))
			j->addrs[j->n_addrs++] = j->addrs[i];
	j->is_own_name = j->n_addrs < n;
}

/* True if the name leads to an address that it did not lead to before. Their
 * order says nothing: many name servers change it with every answer. */
static bool is_elsewhere(const struct join *j, const struct join *before)
{
	for (unsigned i = 0; i < j->n_addrs; i++)
		if (!has_address(before, &j->addrs[i]))
			return true;
	return false;
}

/* The lobby asks the addresses by their index, so a new order in the middle of a
 * round would make it skip some. */
static void keep_order(struct join *j, const struct join *before)
{
	if (j->n_addrs == before->n_addrs && !is_elsewhere(j, before))
		memcpy(j->addrs, before->addrs, sizeof(j->addrs));
}

static uint64_t longest_pause_us(const struct gossip *g)
{
	if (g->phase == PHASE_LOBBY)
		return RESOLVE_JOINING_US;
	return g->bootstrapper != NULL ? RESOLVE_LISTED_US : RESOLVE_MAX_US;
}

/* Store the addresses. The name is resolved again after a pause that doubles
 * each time. */
static void finish_lookup(struct gossip *g)
{
	struct join *j = g->resolving;
	const struct join before = *j;
	const char *why = NULL;
	const struct addrinfo *found = lookup_result(g->lookup, &why);

	if (found != NULL)
		set_addresses(g, j, found);
	else if (j->wait_us == RESOLVE_US)
		gossip_log(g, 4,
			   "cannot find the address of '%s' (%s); trying again",
			   j->host, why);
	lookup_destroy(g->lookup);
	g->lookup = NULL;
	g->resolving = NULL;
	keep_order(j, &before);
	j->next_us = boot_us() + j->wait_us;
	j->wait_us = least(2 * j->wait_us, longest_pause_us(g));
	if (g->is_self_guessed && is_elsewhere(j, &before))
		gossip_join_look_around(g);
	gossip_join_meet(g, j);
}

/* Resolve one name at a time, so that a slow name server occupies only one
 * thread. */
static void resolve_some(struct gossip *g, uint64_t now_us)
{
	int family = net_addr_is_ipv4(&g->self) ? AF_INET : AF_INET6;

	for (unsigned i = 0; i < g->n_joins && g->resolving == NULL; i++) {
		struct join *j = &g->joins[i];

		if (!j->is_name || now_us < j->next_us)
			continue;
		j->next_us = NEVER;
		g->lookup = lookup_create(j->host, family);
		g->resolving = j;
	}
}

bool gossip_join_is_resolving(const struct gossip *g)
{
	for (unsigned i = 0; i < g->n_joins; i++)
		if (g->joins[i].is_name && g->joins[i].wait_us == RESOLVE_US)
			return true;
	return false;
}

void gossip_join_tick(struct gossip *g, uint64_t now_us)
{
	if (g->resolving != NULL && lookup_is_done(g->lookup))
		finish_lookup(g);
	if (g->phase != PHASE_IDLE && !g->has_left)
		resolve_some(g, now_us);
}

uint64_t gossip_join_wake(const struct gossip *g)
{
	uint64_t at_us = NEVER;

	if (g->resolving != NULL)
		return lookup_due_us(g->lookup);
	if (g->has_left)
		return at_us;
	for (unsigned i = 0; i < g->n_joins; i++)
		if (g->joins[i].is_name && g->joins[i].next_us < at_us)
			at_us = g->joins[i].next_us;
	return at_us;
}

void gossip_join_finish(struct gossip *g)
{
	for (unsigned i = 0; i < g->n_joins; i++)
		free(g->joins[i].text);
	lookup_destroy(g->lookup);
}
