/* SPDX-License-Identifier: MIT */
/* Applies the entries of the old release. Integers are little-endian.
 *
 *   entry      1 u8 | now_ms u64 | wall_us u64 | items up to its end
 *   SETTINGS   1 u8 | cluster 16 | vnodes u32 | claims u8 | lease_ms u32
 *              | calm_ms u32 | max_attempts u32 | handover_timeout_ms u32
 *   UP         2 u8 | node 16 | life 16 | boot u64 | weight u32 | grace_ms u32
 *              | flags u8 | host 32 | name
 *   DOWN       3 u8 | node 16 | boot u64 | epoch u64 | reason u8
 *   REQUEST    4 u8 | node 16 | boot u64 | epoch u64 | seq u64 | floor u64
 *              | n_ops u32 | operations
 *   SHARE      5 u8 | node 16 | boot u64 | epoch u64 | weight u32 | flags u8
 *   operation  type u8 | name | id u64 | token u64
 *              CLAIM, SUBMIT, TAKE: | uid u32 | gid u32
 *              CLAIM, SUBMIT, NOTE: | note_len u32 | note
 *   name       len u16 | bytes
 *   flags      1: a client; 2: draining */
#include "ring/migrate/old.h"

#include <errno.h>
#include <stdlib.h>

#include "gossip/base/name.h"
#include "ring/machine/placement.h"

#define ANSWERS_MAX 1048576 /* operations in each node's reply cache */
#define OPS_MAX	    4096

enum {
	OLD_SETTINGS = 1,
	OLD_UP,
	OLD_DOWN,
	OLD_REQUEST,
	OLD_SHARE,
};

enum {
	IS_CLIENT = 1,
	IS_DRAINING = 2,
};

/* ---- Nodes ---- */

void old_read_settings(struct old_machine *m, struct bytes_in *in)
{
	bytes_copy(in, &m->cluster, sizeof(m->cluster));
	uint32_t n = bytes_u32(in);

	m->claims = bytes_u8(in);
	m->lease_ms = bytes_u32(in);
	m->calm_ms = bytes_u32(in);
	m->max_attempts = bytes_u32(in);
	m->handover_timeout_ms = bytes_u32(in);
	if (n == 0)
		return;
	in->bad |= m->vnodes != 0 || n < 16 || n > 65536 || (n & (n - 1)) != 0;
	if (in->bad)
		return;
	m->vnodes = n;
	m->owners = xmalloc(n * sizeof(*m->owners));
	for (uint32_t v = 0; v < n; v++)
		m->owners[v] = RING_NONE;
}

struct old_node *old_node_add(struct old_machine *m)
{
	m->nodes = xrealloc(m->nodes, (m->n_nodes + 1) * sizeof(*m->nodes));
	m->nodes[m->n_nodes] = (struct old_node){.floor = 1};
	return &m->nodes[m->n_nodes++];
}

uint32_t old_node_find(const struct old_machine *m, const struct gossip_id *id)
{
	for (uint32_t i = 0; i < m->n_nodes; i++)
		if (gossip_id_equal(&m->nodes[i].id, id))
			return i;
	return RING_NONE;
}

/* Read the node id, boot and epoch with which an item of an entry begins. Returns the
 * node's index, or RING_NONE unless the node is up with that boot and epoch. */
static uint32_t read_session_node(const struct old_machine *m,
				  struct bytes_in *in)
{
	struct gossip_id id;

	bytes_copy(in, &id, sizeof(id));
	uint64_t boot = bytes_u64(in), epoch = bytes_u64(in);
	uint32_t node = old_node_find(m, &id);

	if (node == RING_NONE)
		return RING_NONE;
	const struct old_node *n = &m->nodes[node];

	return n->is_up && n->boot == boot && n->epoch == epoch ? node
								: RING_NONE;
}

/* Reassign the vnodes, and move keys accordingly. placement_plan() is the same as in
 * the old release. node is the node whose session has ended, or RING_NONE. */
static void reassign_vnodes(struct old_machine *m, uint32_t node,
			    enum ring_reason reason)
{
	struct placement_node *up = xcalloc(m->n_nodes, sizeof(*up));
	size_t size = m->vnodes * sizeof(*m->owners);
	uint32_t *before = memcpy(xmalloc(size), m->owners, size), n_up = 0;

	for (uint32_t i = 0; i < m->n_nodes; i++) {
		const struct old_node *n = &m->nodes[i];
		bool owns = !n->is_client && !n->is_draining;

		if (n->is_up)
			up[n_up++] = (struct placement_node){
				n->id, i, owns ? n->weight : 0};
	}
	if (n_up > m->most_up)
		m->most_up = n_up;
	if (placement_plan(m->owners, m->vnodes, up, n_up) > 0)
		m->epoch = m->index;
	old_move_keys(m, &(struct old_move){node, reason, before});
	free(before);
	free(up);
	if (node == RING_NONE)
		return;
	memset(m->nodes[node].answered, 0, sizeof(m->nodes[node].answered));
	m->nodes[node].n_answers = 0;
	m->nodes[node].floor = 1;
}

/* Return whether the node described by `up` may come up. node is its index in m->nodes,
 * or RING_NONE if it is new. */
static bool may_come_up(const struct old_machine *m, const struct old_node *up,
			uint32_t node)
{
	for (uint32_t i = 0; i < m->n_nodes; i++)
		if (i != node && m->nodes[i].is_up &&
		    strcmp(m->nodes[i].name, up->name) == 0)
			return false;
	if (node == RING_NONE)
		return m->n_nodes < OLD_NODES_MAX;
	const struct old_node *n = &m->nodes[node];

	if (up->boot == n->boot && gossip_id_equal(&up->life, &n->life))
		return !n->is_up;
	return up->boot > n->boot;
}

static void apply_up(struct old_machine *m, struct bytes_in *in)
{
	struct old_node up = {
		.epoch = m->index, .up_us = m->wall_us, .is_up = true};

	bytes_copy(in, &up.id, sizeof(up.id));
	bytes_copy(in, &up.life, sizeof(up.life));
	up.boot = bytes_u64(in);
	up.weight = bytes_u32(in);
	up.grace_ms = bytes_u32(in);
	unsigned flags = bytes_u8(in);

	up.is_client = (flags & IS_CLIENT) != 0;
	up.is_draining = (flags & IS_DRAINING) != 0;
	bytes_copy(in, up.host, sizeof(up.host));
	struct bytes_in name = bytes_part(in, bytes_u16(in));
	uint32_t node = old_node_find(m, &up.id);

	if (in->bad || !name_is_good(name.at, bytes_left(&name)))
		return;
	bytes_copy(&name, up.name, bytes_left(&name));
	if (!may_come_up(m, &up, node))
		return;
	if (node == RING_NONE) {
		node = m->n_nodes;
		old_node_add(m);
	}
	m->nodes[node] = up;
	reassign_vnodes(m, node, RING_RESTART);
}

static void apply_down(struct old_machine *m, struct bytes_in *in)
{
	uint32_t node = read_session_node(m, in);
	enum ring_reason reason = bytes_u8(in);

	in->bad |= reason != RING_DEAD && reason != RING_LEFT;
	if (in->bad || node == RING_NONE)
		return;
	m->nodes[node].is_up = false;
	reassign_vnodes(m, node, reason);
}

static void apply_share(struct old_machine *m, struct bytes_in *in)
{
	uint32_t node = read_session_node(m, in), weight = bytes_u32(in);
	bool is_draining = (bytes_u8(in) & IS_DRAINING) != 0;

	if (in->bad || node == RING_NONE)
		return;
	struct old_node *n = &m->nodes[node];

	if (n->weight == weight && n->is_draining == is_draining)
		return;
	n->weight = weight;
	n->is_draining = is_draining;
	reassign_vnodes(m, RING_NONE, RING_MOVED);
}

/* ---- Requests ---- */

static void read_op(struct bytes_in *in, struct old_op *op)
{
	*op = (struct old_op){.type = bytes_u8(in)};
	in->bad |= op->type < RING_CLAIM || op->type > RING_FINISH;
	op->name = bytes_part(in, bytes_u16(in));
	op->id = bytes_u64(in);
	op->token = bytes_u64(in);
	bool creates = op->type == RING_CLAIM || op->type == RING_SUBMIT;

	if (creates || op->type == RING_TAKE) {
		op->uid = bytes_u32(in);
		op->gid = bytes_u32(in);
	}
	if (creates || op->type == RING_NOTE)
		op->note = bytes_chunk(in);
}

/* Add a request to the reply cache of n, after dropping those below floor. Returns
 * false if the request must not be executed: it is a duplicate, or the cache is full. */
static bool register_request(struct old_node *n, uint64_t seq, uint64_t floor,
			     uint32_t n_ops)
{
	for (uint64_t i = 0; i < OLD_WINDOW && n->floor + i < floor; i++) {
		uint16_t *answered = &n->answered[(n->floor + i) % OLD_WINDOW];

		n->n_answers -= *answered;
		*answered = 0;
	}
	if (floor > n->floor)
		n->floor = floor;
	if (seq < n->floor || seq - n->floor >= OLD_WINDOW ||
	    n->answered[seq % OLD_WINDOW] != 0 ||
	    n->n_answers + n_ops > ANSWERS_MAX)
		return false;
	n->answered[seq % OLD_WINDOW] = (uint16_t)n_ops;
	n->n_answers += n_ops;
	return true;
}

/* Return whether op is the OFFER that completes `before`, a SUBMIT of the same name. */
static bool completes_submission(const struct old_op *op,
				 const struct old_op *before)
{
	size_t len = bytes_left(&op->name);

	return op->type == RING_OFFER && op->id == 0 &&
	       before->type == RING_SUBMIT &&
	       len == bytes_left(&before->name) &&
	       memcmp(op->name.at, before->name.at, len) == 0;
}

static void apply_request(struct old_machine *m, struct bytes_in *in)
{
	uint32_t node = read_session_node(m, in);
	uint64_t seq = bytes_u64(in), floor = bytes_u64(in);
	uint32_t n_ops = bytes_u32(in);
	struct old_op op, before = {0};
	bool was_done = false;

	in->bad |= n_ops == 0 || n_ops > OPS_MAX;
	bool is_accepted = !in->bad && node != RING_NONE &&
			   register_request(&m->nodes[node], seq, floor, n_ops);

	for (uint32_t i = 0; i < n_ops && !in->bad; i++) {
		read_op(in, &op);
		was_done = is_accepted && !in->bad &&
			   (was_done || !completes_submission(&op, &before)) &&
			   old_apply_op(m, node, &op);
		before = op;
	}
}

int old_apply(struct old_machine *m, const void *entry, size_t len)
{
	static void (*const apply[])(struct old_machine *,
				     struct bytes_in *) = {
		[OLD_SETTINGS] = old_read_settings,
		[OLD_UP] = apply_up,
		[OLD_DOWN] = apply_down,
		[OLD_REQUEST] = apply_request,
		[OLD_SHARE] = apply_share,
	};
	struct bytes_in in = bytes_in_of(entry, len);

	if (bytes_u8(&in) != 1)
		return -EBADMSG;
	uint64_t now_ms = bytes_u64(&in);

	m->wall_us = bytes_u64(&in);
	if (now_ms > m->now_ms)
		m->now_ms = now_ms;
	while (bytes_left(&in) > 0) {
		unsigned type = bytes_u8(&in);

		if (type < OLD_SETTINGS || type > OLD_SHARE ||
		    (type == OLD_SETTINGS) != (m->vnodes == 0))
			return -EBADMSG;
		apply[type](m, &in);
	}
	return in.bad ? -EBADMSG : 0;
}
