/* SPDX-License-Identifier: MIT */
/* Decides where a key may run after its checkpoint was refused for lack of disk
 * space.
 *
 *   held --- fails after the refusal ---> delayed --- a node has space ---> offered
 *
 * Such a key has RING_CAUSE_NO_SPACE until it fails for another reason. While
 * no suitable node accepts notes, the key stays delayed, so that it neither
 * causes log entries nor blocks other keys. Other keys keep running on all
 * nodes, because finishing them frees space. */
#include "ring/machine/machine_impl.h"

/* recover/ lists only the first RING_WINDOW keys of a queue. Keys that need
 * space may fill only half of that, so that a node without space still sees
 * keys that it can run. */
#define READY_MAX (RING_WINDOW / 2)

bool machine_refuses_notes(const struct machine *k, uint32_t node)
{
	const struct node *n = node_at(k, node);

	return n != NULL && n->pub.disk > RING_DISK_LOW;
}

/* Return whether key must not start on node, because the node has no space for
 * its checkpoint. With claims=any, a key that is offered to one node may start
 * anyway, because no other node could take it. If its checkpoint is refused
 * again, it is offered to all nodes. */
bool machine_lacks_space_for(const struct machine *k,
			     const struct ring_key *key, uint32_t node)
{
	return key_needs_space(key) && machine_refuses_notes(k, node) &&
	       (key->holder == RING_NONE ||
		k->settings.claims == RING_CLAIMS_OWNER);
}

/* Return whether some node that is up and not draining refuses notes for lack
 * of space or, if refuses_notes is false, accepts them. */
static bool has_active_node(const struct machine *k, bool refuses_notes)
{
	for (uint32_t i = 0; i < k->n_nodes; i++) {
		const struct ring_node *n = &k->nodes[i]->pub;

		if (n->up && !n->is_draining &&
		    machine_refuses_notes(k, n->index) == refuses_notes)
			return true;
	}
	return false;
}

bool space_is_short(const struct machine *k)
{
	return has_active_node(k, true);
}

/* Return whether a key of q that waits for disk space may become ready. Workers
 * that only poll recover/ are not in the log. So if no known worker is idle,
 * some keys become ready as long as any node has space. */
bool space_is_available(const struct machine *k, const struct queue *q)
{
	const struct demand *next = demand_next(k, q, NULL);

	if (next != NULL)
		return !machine_refuses_notes(k, next->user.node);
	if (!has_active_node(k, false))
		return false;
	return q == &k->top || q->pub.n_waiting < READY_MAX ||
	       !space_is_short(k) || queue_disk_limit(k, q) <= RING_DISK_LOW;
}

void space_set_disk(struct machine *k, uint32_t node, enum ring_disk disk)
{
	struct ring_node *n = &node_at(k, node)->pub;

	if (n->disk == disk)
		return;
	n->disk = (uint8_t)disk;
	queue_touch(k, &k->top);
	queues_touch(k);
}
