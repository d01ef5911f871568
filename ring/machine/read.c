/* SPDX-License-Identifier: MIT */
/* What others can read of the machine. */
#include "ring/machine/machine_impl.h"

#include <assert.h>
#include <string.h>

#include "gossip/base/util.h"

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

uint64_t machine_down_ms(const struct machine *k, uint32_t node)
{
	return node_at(k, node)->down_ms;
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

static const struct ids *view_list(const struct queue *q, enum ring_view view,
				   const struct node *n, bool is_open)
{
	switch (view) {
	case RING_VIEW_KEYS:
		return &q->all;
	case RING_VIEW_PARKED:
		return &q->stages[STAGE_PARKED];
	case RING_VIEW_DONE:
		return &q->stages[STAGE_DONE];
	case RING_VIEW_OWNED:
		return n != NULL ? &n->held : NULL;
	case RING_VIEW_RECOVER:
		if (is_open)
			return &q->stages[STAGE_OPEN];
		return n != NULL ? &n->offered : NULL;
	case RING_VIEW_RELEASE:
		return n != NULL ? &n->releasing : NULL;
	default:
		return NULL;
	}
}

static const uint64_t *lend(const struct ids *list, size_t *n)
{
	*n = list != NULL ? list->n : 0;
	return list != NULL ? list->at : NULL;
}

const uint64_t *machine_list(const struct machine *k, enum ring_view view,
			     uint32_t node, size_t *n)
{
	return lend(
		view_list(&k->top, view, node_at(k, node), node == RING_NONE),
		n);
}

const uint64_t *machine_list_in(const struct machine *k, uint32_t queue,
				enum ring_view view, size_t *n)
{
	const struct queue *q = queue_live(k, queue);

	return lend(q != NULL ? view_list(q, view, NULL, false) : NULL, n);
}

const uint64_t *machine_jobs(const struct machine *k, uint32_t node, size_t *n)
{
	const struct node *of = node_at(k, node);

	return lend(of != NULL ? &of->jobs : NULL, n);
}

uint64_t *machine_list_all(const struct machine *k, size_t *n)
{
	static const enum ring_view views[] = {RING_VIEW_KEYS, RING_VIEW_DONE};
	uint64_t *ids = xmalloc((k->by_id.n + 1) * sizeof(*ids));

	*n = 0;
	for (size_t v = 0; v < 2; v++)
		for (const struct queue *q = &k->top; q; q = queue_next(k, q)) {
			const struct ids *list =
				view_list(q, views[v], NULL, false);

			for (uint32_t i = 0; i < list->n; i++)
				ids[(*n)++] = list->at[i];
		}
	return ids;
}

size_t machine_n_unfinished(const struct machine *k)
{
	size_t n = 0;

	for (const struct queue *q = &k->top; q != NULL; q = queue_next(k, q))
		n += q->all.n;
	return n;
}

const struct ring_queue *machine_queue(const struct machine *k,
				       const char *name)
{
	const struct queue *q = queue_named(k, name, strlen(name));

	return q != NULL ? &q->pub : NULL;
}

const struct ring_queue *machine_queue_id(const struct machine *k, uint32_t id)
{
	const struct queue *q = queue_live(k, id);

	return q != NULL ? &q->pub : NULL;
}

const struct ring_queue *machine_next_queue(const struct machine *k,
					    const struct ring_queue *pub)
{
	const struct queue *q =
		pub != NULL ? (const struct queue *)pub : &k->top;

	do
		q = queue_next(k, q);
	while (q != NULL && q->is_removed);
	return q != NULL ? &q->pub : NULL;
}

/* Get the earlier of us and the time since when key can be taken. */
static uint64_t earlier_offer_us(uint64_t us, const struct ring_key *key)
{
	if (key == NULL || order_since_ms(key) == UINT64_MAX)
		return us;
	return least(us, key->since_us + key->backoff_ms * UINT64_C(1000));
}

static uint64_t oldest_offer_us(const struct machine *k)
{
	const struct ids *open = &k->top.stages[STAGE_OPEN];
	uint64_t us = earlier_offer_us(UINT64_MAX, order_first(k, open));

	for (uint32_t i = 0; i < k->n_nodes; i++)
		if (k->nodes[i] != NULL)
			us = earlier_offer_us(
				us, order_first(k, &k->nodes[i]->offered));
	return us != UINT64_MAX ? us : 0;
}

uint64_t machine_oldest_us(const struct machine *k, uint32_t queue)
{
	const struct queue *q = queue_live(k, queue);
	const struct ring_key *key =
		q != NULL ? order_first(k, &q->by_age) : NULL;

	return key != NULL ? key->since_us : 0;
}

uint64_t machine_startable_us(const struct machine *k, uint32_t queue)
{
	const struct queue *q = queue_live(k, queue);
	const struct ring_key *ahead = NULL;
	const struct ring_key *key =
		q != NULL ? order_first(k, &q->by_age) : NULL;

	if (key != NULL && machine_hold(k, key, &ahead) != RING_HOLD_NONE)
		key = groups_next(k, q);
	return key != NULL ? key->since_us : 0;
}

uint64_t machine_unstaffed_us(const struct machine *k, uint32_t queue,
			      uint64_t now_us)
{
	const struct queue *q = queue_live(k, queue);

	/* A process that has recover/ open but leaves its keys there is no help. */
	if (q == NULL ||
	    (q->pub.n_watching > 0 && !machine_may_start(k, queue)))
		return 0;
	uint64_t oldest_us =
		q == &k->top ? oldest_offer_us(k) : machine_oldest_us(k, queue);

	return staffing_lacks_since_us(q, oldest_us, now_us);
}

bool machine_may_start(const struct machine *k, uint32_t queue)
{
	const struct queue *q = queue_live(k, queue);

	return q != NULL && queue_may_start(k, q) &&
	       (q->pub.n_waiting == 0 || machine_window_size(k, queue) > 0);
}

size_t machine_window_size(const struct machine *k, uint32_t queue)
{
	const struct queue *q = queue_live(k, queue);

	return q != NULL ? least(groups_n_next(q) + q->pub.n_once, RING_WINDOW)
			 : 0;
}

size_t machine_window(const struct machine *k, uint32_t queue,
		      uint64_t out[RING_WINDOW])
{
	const struct queue *q = queue_live(k, queue);

	if (q == NULL)
		return 0;
	const struct ids *once = &q->stages[STAGE_ONCE];
	size_t n = groups_window(k, q, out);

	for (uint32_t i = 0; i < once->n && n < RING_WINDOW; i++)
		out[n++] = once->at[i];
	return n;
}

uint32_t machine_demand(const struct machine *k, uint32_t queue,
			const struct machine_user *user)
{
	const struct queue *q = queue_live(k, queue);
	const struct demand *d = q != NULL ? demand_find(q, user) : NULL;

	return d != NULL ? d->n : 0;
}

void machine_each_demand(const struct machine *k, uint32_t node,
			 machine_demand_cb cb, void *data)
{
	for (const struct queue *q = &k->top; q != NULL; q = queue_next(k, q)) {
		for (const struct demand *d = q->demands; d; d = d->next)
			if (d->user.node == node)
				cb(data, q->pub.id, &d->user);
		for (const struct demand *d = q->watchers; d; d = d->next)
			if (d->user.node == node)
				cb(data, q->pub.id, &d->user);
	}
}

struct machine_due machine_due(const struct machine *k)
{
	uint64_t ms = least(k->due.ms, machine_forget_ms(k));
	bool is_owed =
		k->owes_eviction || k->rounds != NULL || k->sweeps != NULL;

	return (struct machine_due){is_owed ? 0 : ms, k->due.us};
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

uint64_t machine_wall_us(const struct machine *k)
{
	return k->wall_us;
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
	const struct ids *offers =
		view_list(&k->top, RING_VIEW_RECOVER, node_at(k, node),
			  node == RING_NONE);
	const struct ring_key *first =
		offers != NULL ? order_first(k, offers) : NULL;

	if (first == NULL || order_since_ms(first) > now_ms)
		return UINT64_MAX;
	return order_since_ms(first);
}

size_t machine_n_waiting(const struct machine *k, uint32_t node,
			 uint64_t now_ms, size_t most)
{
	const struct node *n = node_at(k, node);

	return n != NULL ? order_count(k, &n->offered, now_ms, 0, most) : 0;
}

uint64_t machine_now_ms(const struct machine *k)
{
	return k->now_ms;
}

bool machine_is_users(const struct machine *k, const struct ring_key *key,
		      uint32_t uid)
{
	const struct ring_queue *q =
		key->queue != RING_TOP ? machine_queue_id(k, key->queue) : NULL;

	return uid == key->uid || (q != NULL && uid == q->uid) ||
	       (uid == ring_key_submitter(key) && !ring_key_is_running(key));
}
