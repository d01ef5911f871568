/* SPDX-License-Identifier: MIT */
/* News from SWIM. As fs/cluster/cluster.c does, this file tells the ring only
 * what differs from what it was told before. */
#include <stdlib.h>

#include "tests/sim/node.h"

static void tell(struct node *n, uint32_t other, const struct gossip_id *id,
		 enum member_state state)
{
	static const char *const names[] = {"alive", "suspect", "dead", "left",
					    "forgotten"};

	n->said[other] = (struct said){
		*id, state == MEMBER_FORGOTTEN ? 0 : (uint8_t)(state + 1)};
	say("%s SWIM: %u is %s", n->name, other, names[state]);
	ring_member(n->ring, node_ms(n), id, state);
	if (state != MEMBER_FORGOTTEN)
		ring_member_level(n->ring, id, RING_LEVEL);
}

/* Report what SWIM believes of node i, if it differs from what was reported. */
static void tell_member(struct node *n, uint32_t i)
{
	unsigned is = i != n->number ? sim_sees(&world.sim, n->number, i)
				     : SWIM_UNKNOWN;
	struct gossip_id id = id_of(i);
	struct said *said = &n->said[i];

	if (!gossip_id_equal(&id, &said->id) && is != SWIM_UNKNOWN) {
		/* The node has a new identity; the old one keeps its state. */
		said->state = 0;
	}
	if (is != SWIM_UNKNOWN && said->state != is + 1u)
		tell(n, i, &id, is);
}

static int by_number(const void *a, const void *b)
{
	const uint32_t *x = a, *y = b;

	return (*x > *y) - (*x < *y);
}

void said_tell(struct node *n)
{
	n->is_member_posted = false;
	if (n->news.n > 1)
		qsort(n->news.at, n->news.n, sizeof(*n->news.at), by_number);
	for (size_t i = 0; i < n->news.n; i++)
		tell_member(n, n->news.at[i]);
	n->news.n = 0;
}

void said_tell_all(struct node *n)
{
	for (uint32_t i = 1; i <= world.plan.n_nodes; i++)
		tell_member(n, i);
	n->is_member_posted = false;
}

void said_on_swim(void *data, uint32_t node, const struct swim_event *e)
{
	struct node *n = &world.nodes[node];

	(void)data;
	if (n->ring == NULL)
		return;
	if (e->kind == SWIM_MEMBER || e->kind == SWIM_GONE) {
		uint32_t other = sim_number(&world.sim, &e->id);

		if (other != 0)
			note_number(&n->news, other);
		if (!n->is_member_posted)
			post_node(EVENT_MEMBER, n, 0);
		n->is_member_posted = true;
	} else if (e->kind == SWIM_LEFT)
		post_node(EVENT_TOLD, n, 0);
}
