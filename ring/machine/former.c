/* SPDX-License-Identifier: MIT */
/* The nodes from before a restore. The restored cluster has other nodes, which
 * get the indexes of the old ones. So that the history of a key still says where
 * it ran, the old names are kept, under indexes that known.c never gives:
 *
 *   for each name, in the order of the indexes: len u32 | name */
#include "ring/machine/machine_impl.h"

#include <string.h>

#include "gossip/base/fields.h"

_Static_assert(RING_NONE - RING_FORMER < MACHINE_NODES_MAX,
	       "known.c gives no index from RING_FORMER on");

static uint32_t append(struct machine *k, const void *name, size_t len)
{
	uint32_t index = RING_FORMER + (uint32_t)k->n_former;

	if (index == RING_NONE)
		return RING_NONE;
	k->former = xgrown(k->former, k->n_former, &k->cap_former,
			   sizeof(*k->former));
	k->former[k->n_former] = (struct ring_node){.index = index};
	memcpy(k->former[k->n_former++].name, name, len);
	return index;
}

uint32_t former_add(struct machine *k, uint32_t node)
{
	const struct node *n = node_at(k, node);

	if (n == NULL)
		return machine_former_node(k, node) != NULL ? node : RING_NONE;
	for (size_t i = 0; i < k->n_former; i++)
		if (strcmp(k->former[i].name, n->pub.name) == 0)
			return k->former[i].index;
	return append(k, n->pub.name, strlen(n->pub.name));
}

const struct ring_node *machine_former_node(const struct machine *k,
					    uint32_t node)
{
	return node >= RING_FORMER && node - RING_FORMER < k->n_former
		       ? &k->former[node - RING_FORMER]
		       : NULL;
}

void former_put(struct buf *b, const struct machine *k)
{
	for (size_t i = 0; i < k->n_former; i++)
		buf_string(b, k->former[i].name);
}

bool former_get(struct bytes_in in, struct machine *k)
{
	while (bytes_left(&in) > 0) {
		struct bytes_in name = bytes_chunk(&in);
		size_t len = bytes_left(&name);

		if (in.bad || name_check((const char *)name.at, len) != 0 ||
		    append(k, name.at, len) == RING_NONE)
			return false;
	}
	return !in.bad;
}
