/* SPDX-License-Identifier: MIT */
/* The nodes that the machine knows, and which of them it forgets.
 *
 * Machines and containers that start without state are new nodes each time, so
 * a new node takes the place of one that has been down for a day. If there is
 * no other room, it takes the place of the one that has been down longest.
 * Nothing but the lead of an election can still depend on a node that is down,
 * and such a node is kept.
 *
 * Keys, and the parts of the ring that have yet to hear of a change, may refer
 * to its index for longer. So the next node in the same place gets another
 * index, which is higher by MACHINE_NODES_MAX: whoever looks up the index of a
 * forgotten node finds none. */
#include "ring/machine/machine_impl.h"

#include <assert.h>
#include <string.h>

#include "gossip/base/fields.h"
#include "gossip/base/util.h"

/* The indexes begin again after four billion nodes, below RING_NONE. */
#define INDEX_END (RING_NONE / MACHINE_NODES_MAX * MACHINE_NODES_MAX)

/* The arrays' size is a power of two, and they are full whenever n_nodes is
 * one. */
static void make_room(struct machine *k)
{
	size_t cap = k->n_nodes > 0 ? 2 * (size_t)k->n_nodes : 1;

	if ((k->n_nodes & (k->n_nodes - 1)) != 0)
		return;
	k->nodes = xrealloc(k->nodes, cap * sizeof(struct node *));
	k->order = xrealloc(k->order, cap * sizeof(*k->order));
}

static bool is_before(const void *machine, size_t i, const void *id)
{
	const struct machine *k = machine;

	return memcmp(&k->nodes[k->order[i]]->pub.id, id,
		      sizeof(struct gossip_id)) < 0;
}

/* Insert the node at place into the order, which has all others. */
static void order_add(struct machine *k, uint32_t place)
{
	size_t low = lower_bound(k->n_nodes - 1, is_before, k,
				 &k->nodes[place]->pub.id);

	memmove(&k->order[low + 1], &k->order[low],
		(k->n_nodes - 1 - low) * sizeof(*k->order));
	k->order[low] = place;
}

static void order_remove(struct machine *k, uint32_t place)
{
	uint32_t at = 0;

	while (k->order[at] != place)
		at++;
	memmove(&k->order[at], &k->order[at + 1],
		(k->n_nodes - 1 - at) * sizeof(*k->order));
}

static struct node *create(struct machine *k, const struct gossip_id *id,
			   uint32_t index)
{
	struct node *n = xcalloc(1, sizeof(*n));

	n->pub.id = *id;
	n->pub.index = index;
	n->floor = 1;
	HASH_ADD(by_id, k->nodes_by_id, pub.id, sizeof(n->pub.id), n);
	return n;
}

struct node *machine_node_add(struct machine *k, const struct gossip_id *id,
			      uint32_t index)
{
	uint32_t place = k->n_nodes;

	assert(index % MACHINE_NODES_MAX == place);
	make_room(k);
	k->nodes[place] = create(k, id, index);
	k->n_nodes++;
	order_add(k, place);
	return k->nodes[place];
}

/* Put a new node in the place of old. */
static struct node *replace(struct machine *k, struct node *old,
			    const struct gossip_id *id)
{
	uint32_t index = (old->pub.index + MACHINE_NODES_MAX) % INDEX_END;
	uint32_t place = index % MACHINE_NODES_MAX;
	struct gossip_id forgotten = old->pub.id;

	order_remove(k, place);
	HASH_DELETE(by_id, k->nodes_by_id, old);
	machine_node_free(old);
	k->nodes[place] = create(k, id, index);
	order_add(k, place);
	if (k->events.on_node != NULL)
		k->events.on_node(k->events.data, &forgotten);
	return k->nodes[place];
}

/* Find the node that may be forgotten, and has been down longest. */
static struct node *find_oldest(const struct machine *k)
{
	struct node *oldest = NULL;

	for (uint32_t i = 0; i < k->n_nodes; i++) {
		struct node *n = k->nodes[i];

		if (!n->pub.up && n->n_candidates == 0 &&
		    (oldest == NULL || n->down_ms < oldest->down_ms))
			oldest = n;
	}
	return oldest;
}

bool machine_node_has_room(const struct machine *k)
{
	return k->n_nodes < MACHINE_NODES_MAX || find_oldest(k) != NULL;
}

struct node *machine_node_new(struct machine *k, const struct gossip_id *id)
{
	struct node *oldest = find_oldest(k);

	if (oldest != NULL && (k->n_nodes == MACHINE_NODES_MAX ||
			       k->now_ms - oldest->down_ms >= k->remember_ms))
		return replace(k, oldest, id);
	return machine_node_add(k, id, k->n_nodes);
}

void machine_node_name(struct machine *k, struct node *n)
{
	if (n->pub.up)
		HASH_ADD_KEYPTR(by_name, k->nodes_by_name, n->pub.name,
				strlen(n->pub.name), n);
}

void machine_node_unname(struct machine *k, struct node *n)
{
	if (n->pub.up)
		HASH_DELETE(by_name, k->nodes_by_name, n);
}

void machine_node_free(struct node *n)
{
	rows_free(n);
	ids_finish(&n->held);
	ids_finish(&n->offered);
	ids_finish(&n->jobs);
	ids_finish(&n->releasing);
	ids_finish(&n->submitting);
	free(n);
}

/* ---- Former nodes ----
 *
 * A restored cluster has other nodes, which
 * get the indexes of the old ones. So that the history of a key still says where
 * it ran, the old names are kept, under indexes that no other node gets:
 *
 *   for each name, in the order of the indexes: len u32 | name */

_Static_assert(INDEX_END <= RING_FORMER, "no other node gets such an index");

static uint32_t append_former(struct machine *k, const void *name, size_t len)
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
	return append_former(k, n->pub.name, strlen(n->pub.name));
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
		    append_former(k, name.at, len) == RING_NONE)
			return false;
	}
	return !in.bad;
}
