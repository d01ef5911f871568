/* SPDX-License-Identifier: MIT */
/* The setting handover_timeout: when this node has been asked for a key for
 * that long, it lets go of it, as if the worker had done so.
 *
 * The holder counts the time by its own clock, from when it learned that the
 * key is wanted, and lets go only inside its lease (holes 4). All keys wait
 * equally long, so the next one due is at the front of a queue. A key leaves
 * the queue only when its release was answered: what could not be sent, or was
 * not answered in time, is sent again.
 *
 * The heir must not begin while the old command still runs. So a key that a
 * worker has, and that is let go of by a user or by the timeout, first only
 * parts: it leaves release/, and goes when the worker has ended. After the
 * timeout, the worker has RING_WORK_MS for that. */
#include <errno.h>
#include <stdlib.h>

#include "gossip/base/mem.h"
#include "ring/ring_impl.h"

#define RETRY_MS 1000

static struct ring_key *asked_for(const struct ring *r, const struct handed *h)
{
	struct ring_key *key = machine_find_id(r->keys, h->id);

	return key != NULL && key->state == RING_RELEASING &&
			       key->holder == r->life.self &&
			       key->since_us == h->since_us
		       ? key
		       : NULL;
}

static void drop_front(struct handover *h, size_t n)
{
	h->head += n;
	h->n -= n;
	if (h->n == 0)
		h->head = 0;
}

static void make_room(struct handover *h)
{
	if (h->head > h->n) {
		memmove(h->items, h->items + h->head, h->n * sizeof(*h->items));
		h->head = 0;
	}
	h->items = xgrown(h->items, h->head + h->n, &h->cap, sizeof(*h->items));
}

/* The items that are being sent are due, so they stay in front. */
static void insert(struct handover *h, struct handed item)
{
	make_room(h);
	struct handed *items = h->items + h->head;
	size_t at = h->n++;

	for (; at > 0 && items[at - 1].at_ms > item.at_ms; at--)
		items[at] = items[at - 1];
	items[at] = item;
}

/* A key has HIDDEN_LET_GO if its worker was alive when it had to leave. */
static struct ring_op letting(const struct ring_key *key)
{
	return (struct ring_op){.type = RING_LET,
				.name = key->name,
				.id = key->id,
				.token = key->token,
				.as_owner = true,
				.args.is_implicit =
					!(key->hidden & HIDDEN_LET_GO)};
}

/* ---- Keys that wait for the end of their workers ---- */

/* After an upgrade, the daemon knows the workers only when it takes changes. */
static bool has_worker(const struct ring *r, const struct ring_key *key)
{
	return r->config.has_worker != NULL &&
	       (r->succession.is_quiet ||
		r->config.has_worker(r->config.data, key));
}

static void add_parting(struct handover *h, struct parting parting)
{
	h->partings = xgrown(h->partings, h->n_partings, &h->cap_partings,
			     sizeof(*h->partings));
	h->partings[h->n_partings++] = parting;
}

void handover_let_go(struct ring *r, struct ring_key *key)
{
	if (!(key->hidden & HIDDEN_LET_GO))
		add_parting(&r->handover,
			    (struct parting){key->id, key->token});
	view_mark(r, key, HIDDEN_LET_GO);
}

static struct ring_key *key_of(const struct ring *r, struct parting parting)
{
	struct ring_key *key = machine_find_id(r->keys, parting.id);

	return key != NULL && key->token == parting.token ? key : NULL;
}

/* A key that is no longer asked for, or was given back, stays here. */
static void end_partings(struct ring *r)
{
	struct handover *h = &r->handover;

	for (size_t i = h->n_partings; i-- > 0 && !ring_is_behind(r);) {
		struct ring_key *key = key_of(r, h->partings[i]);

		if (key != NULL && ring_key_is_running(key) &&
		    has_worker(r, key))
			continue;
		h->partings[i] = h->partings[--h->n_partings];
		if (key != NULL && key->state == RING_RELEASING) {
			struct ring_op op = letting(key);

			orphan_add(r, &op, 1);
			r->has_input = true;
		} else if (key != NULL) {
			view_unmark(r, key, HIDDEN_LET_GO);
		}
	}
}

void handover_save(const struct ring *r, struct buf *out)
{
	const struct handover *h = &r->handover;

	buf_u32(out, (uint32_t)h->n_partings);
	for (size_t i = 0; i < h->n_partings; i++) {
		buf_u64(out, h->partings[i].id);
		buf_u64(out, h->partings[i].token);
	}
}

void handover_load(struct ring *r, struct bytes_in *in)
{
	for (uint32_t n = bytes_u32(in); n > 0 && !in->bad; n--) {
		uint64_t id = bytes_u64(in);

		add_parting(&r->handover, (struct parting){id, bytes_u64(in)});
	}
}

void handover_mark(struct ring *r)
{
	for (size_t i = 0; i < r->handover.n_partings; i++) {
		struct ring_key *key = key_of(r, r->handover.partings[i]);

		if (key != NULL)
			key->hidden |= HIDDEN_LET_GO;
	}
}

/* ---- The timeout ---- */

void handover_on_key(struct ring *r, const struct ring_key *key)
{
	struct handover *h = &r->handover;
	uint32_t timeout_ms = ring_settings(r)->handover_timeout_ms;

	if (timeout_ms == 0 || key->state != RING_RELEASING ||
	    key->holder != r->life.self)
		return;
	insert(h, (struct handed){.at_ms = r->now_ms + timeout_ms,
				  .id = key->id,
				  .since_us = key->since_us});
}

void handover_start(struct ring *r)
{
	struct handover *h = &r->handover;
	size_t n;
	const uint64_t *ids =
		machine_list(r->keys, RING_VIEW_RELEASE, r->life.self, &n);

	h->head = h->n = h->n_sent = 0;
	for (size_t i = 0; i < n; i++)
		handover_on_key(r, machine_find_id(r->keys, ids[i]));
	ids = machine_jobs(r->keys, r->life.self, &n);
	for (size_t i = 0; i < n; i++)
		handover_on_key(r, machine_find_id(r->keys, ids[i]));
}

static void take_answer(struct ring *r)
{
	struct handover *h = &r->handover;

	if (!h->is_busy || !h->req.is_answered)
		return;
	h->is_busy = false;
	if (h->req.rc == 0)
		drop_front(h, h->n_sent);
	else
		h->retry_ms = r->now_ms + RETRY_MS;
	h->n_sent = 0;
}

/* Put the keys that are due into the request, as far as they fit. Returns the
 * number of operations. */
static size_t take_due(struct ring *r)
{
	struct handover *h = &r->handover;
	size_t n_ops = 0, i;

	for (i = 0; i < h->n && n_ops < HANDOVER_OPS; i++) {
		struct handed item = h->items[h->head + i];
		struct ring_key *key = asked_for(r, &item);

		if (item.at_ms > r->now_ms)
			break;
		if (key == NULL)
			continue;
		if (item.is_forced || !has_worker(r, key)) {
			h->ops[n_ops++] = letting(key);
			continue;
		}
		handover_let_go(r, key);
		item.at_ms = r->now_ms + RING_WORK_MS;
		item.is_forced = true;
		insert(h, item);
	}
	if (n_ops == 0)
		drop_front(h, i);
	else
		h->n_sent = i;
	return n_ops;
}

uint64_t handover_next_ms(const struct ring *r)
{
	const struct handover *h = &r->handover;

	if (h->n == 0 || h->is_busy || !r->views.shows)
		return UINT64_MAX;
	return h->items[h->head].at_ms > h->retry_ms ? h->items[h->head].at_ms
						     : h->retry_ms;
}

void handover_run(struct ring *r)
{
	struct handover *h = &r->handover;

	take_answer(r);
	end_partings(r);
	if (r->now_ms < handover_next_ms(r))
		return;
	size_t n_ops = take_due(r);

	if (n_ops == 0)
		return;
	h->is_busy = true;
	h->req = (struct ring_request){.ops = h->ops, .n_ops = n_ops};
	request_submit(r, &h->req);
}

void handover_destroy(struct ring *r)
{
	free(r->handover.items);
	free(r->handover.partings);
}
