/* SPDX-License-Identifier: MIT */
/* The machine: takes entries, and gives answers. */
#include "ring/machine/machine_impl.h"

#include <assert.h>
#include <errno.h>

#include "gossip/base/mem.h"

#define FORGET_MAX 256 /* done keys of the top level, in one entry */

struct machine *machine_create(const struct machine_events *events)
{
	struct machine *k = xcalloc(1, sizeof(*k));

	k->events = *events;
	k->remember_ms = MACHINE_REMEMBER_MS;
	k->level = 1;
	k->slice = MACHINE_SLICE;
	k->due = (struct machine_due){UINT64_MAX, UINT64_MAX};
	table_init(k);
	election_init(k);
	return k;
}

void machine_destroy(struct machine *k)
{
	if (k == NULL)
		return;
	move_destroy(k);
	depend_finish(k);
	queues_finish(k);
	table_finish(k);
	election_finish(k);
	memory_finish(k);
	index_finish(k);
	HASH_CLEAR(by_id, k->nodes_by_id);
	HASH_CLEAR(by_name, k->nodes_by_name);
	for (uint32_t i = 0; i < k->n_nodes; i++)
		machine_node_free(k->nodes[i]);
	free(k->nodes);
	free(k->former);
	free(k->order);
	free(k->owners);
	free(k->scratch.base);
	ids_finish(&k->dirty);
	ids_finish(&k->ended);
	ids_finish(&k->collection.keys);
	free(k->collection.batch.records.base);
	free(k->collection.batch.meta.base);
	free(k);
}

/* ---- Requests ---- */

/* Check a request. 0: carry it out, or repeat its answer. Otherwise the whole
 * request is refused with this error. */
static int request_check(struct machine *k, const struct item *item,
			 uint32_t node)
{
	const struct machine_origin *o = &item->origin;
	struct node *n;

	if (node == RING_NONE)
		return -ENOTCONN;
	n = node_at(k, node);
	if (o->boot < n->pub.boot)
		return -ESTALE;
	if (!n->pub.up || o->boot != n->pub.boot || o->epoch != n->pub.epoch)
		return -ENOTCONN;
	rows_raise_floor(k, n, o->floor);
	if (o->seq < n->floor)
		return -ESTALE;
	if (o->seq - n->floor >= MACHINE_WINDOW)
		return -EAGAIN;
	if (row_find(n, o->seq) != NULL)
		return 0;
	/* This refusal is not remembered: a repeat comes even later. */
	if (o->expires_ms != 0 && k->now_ms > o->expires_ms)
		return -ETIMEDOUT;
	return n->n_answers + item->n_ops > MACHINE_ANSWERS_MAX ? -EAGAIN : 0;
}

static void answer(struct machine *k, const struct machine_origin *origin,
		   int rc, const struct row *row)
{
	if (k->events.on_answer != NULL)
		k->events.on_answer(k->events.data, origin, rc,
				    row != NULL ? row->answers : NULL,
				    row != NULL ? row->n : 0);
}

/* This counts even if the operation is refused. Requests can overtake each other. */
static void record_values(struct machine *k, uint32_t node,
			  struct values_version values)
{
	struct ring_node *n = &node_at(k, node)->pub;

	if (k->level >= RING_VALUES_LEVEL && values.number > 0 &&
	    values_version_is_newer(values, n->values))
		n->values = values;
}

static struct row *request_run(struct machine *k, const struct item *item,
			       uint32_t node, struct bytes_in *r)
{
	size_t size = sizeof(struct row) +
		      item->n_ops * sizeof(struct machine_answer);
	struct row *row = xmalloc(size);

	row->seq = item->origin.seq;
	row->n = item->n_ops;
	if (k->events.on_request != NULL)
		k->events.on_request(k->events.data, &item->origin);
	k->before_request = k->token;
	for (uint32_t i = 0; i < row->n; i++) {
		struct entry_op op;

		entry_op(r, &op);
		record_values(k, node, op.args.values);
		machine_op(k, node, &op, &row->answers[i]);
	}
	row_insert(k, node, row);
	return row;
}

static void request(struct machine *k, const struct item *item,
		    struct bytes_in *r)
{
	uint32_t node = machine_find_node(k, &item->origin.id);
	int rc = request_check(k, item, node);
	struct row *row =
		rc == 0 ? row_find(node_at(k, node), item->origin.seq) : NULL;

	if (rc == 0 && row == NULL) {
		row = request_run(k, item, node, r);
	} else {
		struct entry_op op;

		for (uint32_t i = 0; i < item->n_ops; i++)
			entry_op(r, &op);
	}
	answer(k, &item->origin, rc, row);
}

/* ---- Entries ---- */

static void start(struct machine *k, const struct item *item)
{
	k->started = true;
	k->cluster = item->cluster;
	k->settings = item->settings;
	k->initial_lease_ms = k->settings.lease_ms;
	queue_init_policy(k, &k->top);
	machine_place_alloc(k);
}

static void raise_level(struct machine *k, const struct item *item)
{
	if (item->level <= k->level)
		return;
	ring_settings_add(&k->settings, &item->settings, k->level);
	k->level = item->level;
	done_review_all(k);
}

/* Does an entry with these items fit? Settings come once, before anything else.
 * The entry's shape was checked before. */
static bool fits(const struct machine *k, struct bytes_in items)
{
	return bytes_left(&items) == 0 ||
	       (bytes_u8(&items) == ITEM_SETTINGS) != k->started;
}

int machine_apply(struct machine *k, uint64_t index, const void *entry,
		  size_t len)
{
	struct bytes_in r = bytes_in_of(entry, len);
	struct entry_head head;
	struct item item;

	assert(index > k->index && !k->loading);
	entry_head(&r, &head);
	if (machine_check(entry, len) != 0 || !fits(k, r))
		return -EBADMSG;
	machine_move_all(k);
	k->index = index;
	k->wall_us = head.wall_us;
	if (head.now_ms > k->now_ms)
		k->now_ms = head.now_ms;
	done_forget(k, &k->top, FORGET_MAX);
	k->memory_before = k->memory;
	k->n_steps = 1;
	while (entry_next(&r, &item)) {
		machine_move_all(k);
		if (item.type == ITEM_UP || item.type == ITEM_DOWN ||
		    item.type == ITEM_SHARE)
			move_all_steps(k);
		if (item.type == ITEM_SETTINGS) {
			start(k, &item);
		} else if (item.type == ITEM_LEVEL) {
			raise_level(k, &item);
		} else if (item.type == ITEM_UP) {
			int rc = machine_node_up(k, &item);

			answer(k, &item.origin, rc, NULL);
		} else if (item.type == ITEM_DOWN) {
			machine_node_down(k, &item);
		} else if (item.type == ITEM_SHARE) {
			machine_node_share(k, &item);
		} else if (item.type == ITEM_PLAN) {
			k->n_steps =
				k->level >= RING_LEVEL_1_2 ? item.n_steps : 1;
		} else if (item.type == ITEM_STEP) {
			move_step(k);
		} else if (item.type == ITEM_BALANCE) {
			machine_balance(k, &item);
		} else if (item.type == ITEM_EXPIRE) {
			election_expire(k, &item);
		} else if (item.type == ITEM_RELEASE) {
			shards_release(k, item.key, item.token);
		} else {
			request(k, &item, &r);
		}
	}
	assert(!r.bad);
	k->owes_schedule = machine_is_moving(k);
	if (!k->owes_schedule)
		schedule_run(k);
	return 0;
}
