/* SPDX-License-Identifier: MIT */
/* The setting handover_timeout: when this node has been asked for a key for
 * that long, it lets go of it, as if the worker had done so.
 *
 * The holder counts the time by its own clock, from when it learned that the
 * key is wanted, and lets go only inside its lease (holes 4). All keys wait
 * equally long, so the next one due is at the front of a queue. A key leaves
 * the queue only when its release was answered: what could not be sent, or was
 * not answered in time, is sent again. */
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

void handover_on_key(struct ring *r, const struct ring_key *key)
{
	struct handover *h = &r->handover;
	uint32_t timeout_ms = ring_settings(r)->handover_timeout_ms;

	if (timeout_ms == 0 || key->state != RING_RELEASING ||
	    key->holder != r->life.self)
		return;
	make_room(h);
	h->items[h->head + h->n++] =
		(struct handed){.at_ms = r->now_ms + timeout_ms,
				.id = key->id,
				.since_us = key->since_us};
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
		const struct handed *item = &h->items[h->head + i];
		const struct ring_key *key = asked_for(r, item);

		if (item->at_ms > r->now_ms)
			break;
		if (key != NULL)
			h->ops[n_ops++] = (struct ring_op){.type = RING_LET,
							   .name = key->name,
							   .id = key->id,
							   .token = key->token,
							   .as_owner = true};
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
}
