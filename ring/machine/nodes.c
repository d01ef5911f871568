/* SPDX-License-Identifier: MIT */
/* Nodes and their placement. Each up, down and share plans the placement anew,
 * and moves keys (moves.c). */
#include "ring/machine/machine_impl.h"

#include <errno.h>
#include <string.h>

#include "gossip/base/mem.h"
#include "ring/machine/placement.h"

/* ---- Placement ---- */

void machine_place_alloc(struct machine *k)
{
	uint32_t n = k->settings.vnodes;

	k->owners = xcalloc(n, sizeof(*k->owners));
	for (uint32_t v = 0; v < n; v++)
		k->owners[v] = RING_NONE;
}

void machine_place_count(struct machine *k)
{
	for (uint32_t i = 0; i < k->n_nodes; i++)
		k->nodes[i]->pub.n_vnodes = 0;
	for (uint32_t v = 0; v < k->settings.vnodes; v++)
		if (k->owners[v] != RING_NONE)
			node_at(k, k->owners[v])->pub.n_vnodes++;
}

/* Bring n_vnodes of the nodes up to date: the owners were before. */
static void recount(struct machine *k, const uint32_t *before)
{
	for (uint32_t v = 0; v < k->settings.vnodes; v++) {
		if (before[v] == k->owners[v])
			continue;
		if (before[v] != RING_NONE)
			node_at(k, before[v])->pub.n_vnodes--;
		if (k->owners[v] != RING_NONE)
			node_at(k, k->owners[v])->pub.n_vnodes++;
	}
}

/* Get the weight that n has in the plan. */
static uint32_t weight_of(const struct ring_node *n)
{
	return n->is_client || n->is_draining ? 0 : n->weight;
}

static bool has_stable_owner(const struct machine *k)
{
	for (uint32_t i = 0; i < k->n_nodes; i++) {
		const struct ring_node *n = &k->nodes[i]->pub;

		if (n->up && !n->is_flapping && weight_of(n) > 0)
			return true;
	}
	return false;
}

/* Plan the placement anew. Returns the table before; free() releases it. */
static uint32_t *replan(struct machine *k)
{
	struct placement_node *up = xcalloc(k->n_nodes, sizeof(*up));
	size_t size = k->settings.vnodes * sizeof(*k->owners);
	uint32_t *before = xmalloc(size);
	uint32_t n_up = 0;
	bool damps = has_stable_owner(k);

	memcpy(before, k->owners, size);

	for (uint32_t i = 0; i < k->n_nodes; i++) {
		const struct ring_node *n = &k->nodes[k->order[i]]->pub;
		uint32_t weight = damps && n->is_flapping ? 0 : weight_of(n);

		if (n->up)
			up[n_up++] = (struct placement_node){n->id, n->index,
							     weight};
	}
	if (n_up > k->most_up)
		k->most_up = n_up;
	if (placement_plan(k->owners, k->settings.vnodes, up, n_up) > 0)
		k->epoch = k->index;
	recount(k, before);
	free(up);
	return before;
}

/* ---- Nodes ---- */

/* The node's former life is over, and all nodes are as they will be. */
static void settle(struct machine *k, uint32_t node, enum ring_reason reason)
{
	move_begin(k, replan(k), node, reason);
	election_on_life(k, node);
	queues_on_life(k, node);
	rows_clear(k, node_at(k, node));
	if (k->events.on_node != NULL)
		k->events.on_node(k->events.data, &node_at(k, node)->pub.id);
}

/* Does another node that is up have the name that item wants? peers/NAME must
 * be one node's. */
static bool is_name_taken(const struct machine *k, const struct item *item,
			  uint32_t node)
{
	const struct node *n;

	HASH_FIND(by_name, k->nodes_by_name, item->name, item->name_len, n);
	return n != NULL && n->pub.index != node;
}

/* May this up take effect? 0; -EALREADY: it has already; else this is its
 * answer. The same life may come back after a down (holes 1). Another life with
 * its boot is a copy or a restored backup (holes 12). */
static int admit(const struct machine *k, const struct item *item,
		 uint32_t node)
{
	int rc = name_check(item->name, item->name_len);
	const struct node *n;
	bool same;

	if (rc != 0)
		return rc;
	if (k->level > 1 && item->level < k->level)
		return -EPROTONOSUPPORT;
	if (is_name_taken(k, item, node))
		return -EEXIST;
	if (node == RING_NONE)
		return machine_node_has_room(k) ? 0 : -ENOSPC;
	n = node_at(k, node);
	same = item->origin.boot == n->pub.boot &&
	       memcmp(&item->life, &n->life, sizeof(n->life)) == 0;
	if (same)
		return n->pub.up ? -EALREADY : 0;
	return item->origin.boot > n->pub.boot ? 0 : -ESTALE;
}

int machine_node_up(struct machine *k, struct item *item)
{
	uint32_t node = machine_find_node(k, &item->origin.id);
	int rc = admit(k, item, node);
	struct node *n;

	if (rc == -EALREADY) {
		item->origin.epoch = node_at(k, node)->pub.epoch;
		return 0;
	}
	if (rc != 0)
		return rc;
	n = node != RING_NONE ? node_at(k, node)
			      : machine_node_new(k, &item->origin.id);
	if (n->pub.up)
		flapping_on_end(k, n,
				item->was_stopped ? RING_LEFT : RING_RESTART);
	n->streak.since_ms = k->now_ms;
	machine_node_unname(k, n);
	n->life = item->life;
	n->pub.boot = item->origin.boot;
	n->pub.epoch = item->origin.epoch = k->index;
	n->pub.up_us = k->wall_us;
	n->pub.weight = item->weight;
	n->pub.is_client = item->is_client;
	n->pub.is_draining = item->is_draining;
	/* A restart frees no space, so keys keep waiting for the node's report. */
	if (k->level < RING_LEVEL_1_5)
		n->pub.disk = RING_DISK_OK;
	n->pub.voting.is_retiring = false;
	n->pub.up = true;
	n->grace_ms = item->grace_ms;
	memcpy(n->host, item->host, sizeof(n->host));
	memcpy(n->pub.name, item->name, item->name_len);
	n->pub.name[item->name_len] = '\0';
	machine_node_name(k, n);
	settle(k, n->pub.index, RING_RESTART);
	return 0;
}

/* Get the node whose present life item is about; RING_NONE: that life is
 * over. */
static uint32_t node_in_life(const struct machine *k, const struct item *item)
{
	uint32_t node = machine_find_node(k, &item->origin.id);
	const struct ring_node *n;

	if (node == RING_NONE)
		return RING_NONE;
	n = &node_at(k, node)->pub;
	return n->up && n->boot == item->origin.boot &&
			       n->epoch == item->origin.epoch
		       ? node
		       : RING_NONE;
}

bool machine_voting_equal(const struct ring_voting *a,
			  const struct ring_voting *b)
{
	return a->is_elastic == b->is_elastic &&
	       a->is_retiring == b->is_retiring &&
	       strcmp(a->zone, b->zone) == 0;
}

void machine_node_share(struct machine *k, const struct item *item)
{
	uint32_t node = node_in_life(k, item);
	struct ring_node *n;

	if (node == RING_NONE)
		return;
	n = &node_at(k, node)->pub;
	space_set_disk(k, node, item->disk);
	if (k->level >= RING_LEVEL_1_5)
		n->voting = item->voting;
	bool promotes =
		item->promotes && n->is_client && k->level >= RING_LEVEL_1_3;
	bool recovers = flapping_has_recovered(k, node, k->now_ms);

	if (n->weight == item->weight && n->is_draining == item->is_draining &&
	    !promotes && !recovers)
		return;
	if (recovers)
		flapping_recover(node_at(k, node));
	n->is_client &= !promotes;
	n->weight = item->weight;
	n->is_draining = item->is_draining;
	move_begin(k, replan(k), RING_NONE, 0);
	if (n->is_draining) {
		election_on_life(k, node);
		queues_on_life(k, node);
	} else if (k->level >= RING_LEVEL_1_5) {
		/* Keys that wait for disk space may have a node now. */
		queue_touch(k, &k->top);
		queues_touch(k);
	}
	if (k->events.on_share != NULL)
		k->events.on_share(k->events.data, node);
}

void machine_balance(struct machine *k, const struct item *item)
{
	const struct machine_balance *b = &item->balance;
	uint32_t from = machine_find_node(k, &b->from);
	uint32_t to = machine_find_node(k, &b->to);
	const struct ring_node *n = machine_node(k, to);

	if (k->settings.claims != RING_CLAIMS_ANY || from == to ||
	    from == RING_NONE || n == NULL || !n->up || n->epoch != b->epoch ||
	    n->is_draining)
		return;
	move_balance(k, from, to, b->n);
}

void machine_node_down(struct machine *k, const struct item *item)
{
	uint32_t node = node_in_life(k, item);
	struct node *n = node_at(k, node);

	if (n == NULL)
		return;
	flapping_on_end(k, n, item->reason);
	machine_node_unname(k, n);
	n->pub.up = false;
	n->down_ms = k->now_ms;
	settle(k, node, item->reason);
}
