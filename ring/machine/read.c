/* SPDX-License-Identifier: MIT */
/* What others can read of the machine. */
#include "ring/machine/machine_impl.h"

#include <assert.h>
#include <string.h>

const struct ring_node *machine_node(const struct machine *k, uint32_t node)
{
	const struct node *n = node_at(k, node);

	return n != NULL ? &n->pub : NULL;
}

const struct ring_node *machine_next_node(const struct machine *k,
					  const struct ring_node *n)
{
	uint32_t place = n != NULL ? n->index % MACHINE_NODES_MAX + 1 : 0;

	return place < k->n_nodes ? &k->nodes[place]->pub : NULL;
}

uint32_t machine_find_node(const struct machine *k, const struct gossip_id *id)
{
	const struct node *n;

	HASH_FIND(by_id, k->nodes_by_id, id, sizeof(*id), n);
	return n != NULL ? n->pub.index : RING_NONE;
}

void machine_get_up(const struct machine *k, uint32_t node,
		    struct machine_up *out)
{
	const struct node *n = node_at(k, node);

	assert(n != NULL);
	*out = (struct machine_up){.id = n->pub.id,
				   .life = n->life,
				   .boot = n->pub.boot,
				   .weight = n->pub.weight,
				   .grace_ms = n->grace_ms,
				   .is_client = n->pub.is_client,
				   .is_draining = n->pub.is_draining,
				   .name = n->pub.name};
	memcpy(out->host, n->host, sizeof(out->host));
}

uint32_t machine_vnode_owner(const struct machine *k, uint32_t vnode)
{
	if (!k->started || vnode >= k->settings.vnodes)
		return RING_NONE;
	return k->owners[vnode];
}

static const struct ids *view_list(const struct machine *k, enum ring_view view,
				   uint32_t node)
{
	const struct node *n = node_at(k, node);

	switch (view) {
	case RING_VIEW_KEYS:
		return &k->all;
	case RING_VIEW_PARKED:
		return &k->parked;
	case RING_VIEW_DONE:
		return &k->done;
	case RING_VIEW_OWNED:
		return n != NULL ? &n->held : NULL;
	case RING_VIEW_RECOVER:
		if (node == RING_NONE)
			return &k->orphans;
		return n != NULL ? &n->offered : NULL;
	case RING_VIEW_RELEASE:
		return n != NULL ? &n->releasing : NULL;
	default:
		return NULL;
	}
}

const uint64_t *machine_list(const struct machine *k, enum ring_view view,
			     uint32_t node, size_t *n)
{
	const struct ids *list = view_list(k, view, node);

	*n = list != NULL ? list->n : 0;
	return list != NULL ? list->at : NULL;
}

const struct ring_settings *machine_settings(const struct machine *k)
{
	return k->started ? &k->settings : NULL;
}

const struct gossip_id *machine_cluster(const struct machine *k)
{
	return k->started ? &k->cluster : NULL;
}

unsigned machine_level(const struct machine *k)
{
	return k->level;
}

uint64_t machine_index(const struct machine *k)
{
	return k->index;
}

uint64_t machine_epoch(const struct machine *k)
{
	return k->epoch;
}

uint32_t machine_most_up(const struct machine *k)
{
	return k->most_up;
}

size_t machine_n_offered(const struct machine *k)
{
	return k->n_offered;
}

size_t machine_n_once_failed(const struct machine *k)
{
	return k->n_once_failed;
}

uint64_t machine_waits_ms(const struct machine *k, uint32_t node,
			  uint64_t now_ms)
{
	const struct node *n = node_at(k, node);
	const struct ring_key *first =
		n != NULL ? queue_first(k, &n->offered) : NULL;

	if (first == NULL || queue_since_ms(first) > now_ms)
		return UINT64_MAX;
	return queue_since_ms(first);
}

size_t machine_n_waiting(const struct machine *k, uint32_t node,
			 uint64_t now_ms, size_t most)
{
	const struct node *n = node_at(k, node);

	return n != NULL ? queue_count(k, &n->offered, now_ms, 0, most) : 0;
}

uint64_t machine_now_ms(const struct machine *k)
{
	return k->now_ms;
}
