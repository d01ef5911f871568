/* SPDX-License-Identifier: MIT */
#include "gossip/family.h"

#include "gossip/gossip_impl.h"

/* Return whether resolving has finished, and left a --join name without an address.
 * Names are resolved only for the address family of the node's socket. */
static bool has_unresolved_name(const struct gossip *g)
{
	for (unsigned i = 0; i < g->n_joins; i++)
		if (g->joins[i].n_addrs == 0 && !g->joins[i].is_own_name)
			return !gossip_join_is_resolving(g);
	return false;
}

bool gossip_may_need_ipv6(const struct gossip *g)
{
	struct gossip_addr own = {0};

	return g->is_self_guessed && net_addr_is_ipv4(&g->self) &&
	       (g->is_offline || has_unresolved_name(g)) &&
	       address_of_interface(true, &own) == 0;
}
