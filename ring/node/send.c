/* SPDX-License-Identifier: MIT */
/* How requests get into the log. The leader puts all waiting requests, its own
 * and those of other nodes, into one entry; every other node sends its own
 * requests to the leader. Only a few entries or messages may be under way at a
 * time, so that requests that come meanwhile travel together.
 *
 * A commit costs all nodes far more than a request in it. So while one is under
 * way, requests are gathered until it is applied, as in Nagle's algorithm, but
 * no longer than GATHER_MS after it was sent: on a slow disk or link, commits
 * must overlap. Nothing waits for a single operation, which is mostly the close
 * of the same caller's last file. A withdrawal does not wait either, because it races
 * with its producer's repetition. A corked request waits even if nothing is under
 * way, until its cork_ms has passed or another request must be sent.
 *
 * The bytes in flight are limited too (send_window.h). While the window is full, small requests
 * have an allowance of their own, and overtake the others if no caller can notice that. The same
 * holds while the leader has paused the window. */
#include <stdlib.h>

#include "gossip/base/util.h"
#include "ring/node/kept_note.h"
#include "ring/ring_impl.h"

#define URGENT_BYTES 32768 /* of all requests in flight that have overtaken */

static uint64_t floor_of(const struct ring *r)
{
	const struct requests *all = &r->requests;

	return all->first != NULL ? all->first->seq : all->next_seq;
}

static bool writes_note(const struct ring_pending *p)
{
	for (size_t i = 0; i < p->n_ops; i++)
		if (p->ops[i].type == RING_NOTE || p->ops[i].type == RING_EDIT)
			return true;
	return false;
}

/* Return whether p writes a note after a write whose caller has left. If that earlier
 * request is lost and sent again, it could replace the newer note, so p must wait. This
 * is too rare to be worth comparing the keys. */
static bool follows_abandoned_note(const struct ring *r,
				   const struct ring_pending *p)
{
	if (r->requests.n_abandoned == 0 || !writes_note(p))
		return false;
	for (const struct ring_pending *q = r->requests.first; q != p;
	     q = q->next)
		if (q->req == NULL && writes_note(q))
			return true;
	return false;
}

/* An entry is applied in one go, so the number of its operations is bounded,
 * too. */
static bool may_send(const struct ring *r, const struct ring_pending *p,
		     size_t entry_bytes, size_t entry_ops)
{
	return p->seq < floor_of(r) + MACHINE_WINDOW &&
	       (request_was_sent(p) ||
		(!orphan_blocks(r, p) && !follows_abandoned_note(r, p) &&
		 !kept_note_blocks(r, p))) &&
	       (entry_bytes == 0 || (entry_bytes + p->bytes < ENTRY_BYTES &&
				     entry_ops + p->n_ops <= RING_OPS_MAX));
}

static void put_request(struct ring *r, struct buf *b,
			const struct ring_pending *p)
{
	const struct ring_node *self = machine_node(r->keys, r->life.self);
	struct machine_origin origin = {.id = self->id,
					.boot = self->boot,
					.epoch = self->epoch,
					.seq = p->seq,
					.floor = floor_of(r),
					.expires_ms =
						transit_expiry_ms(&p->transit)};

	machine_put_request(b, &origin, p->ops, p->n_ops);
}

static struct ring_pending *first_waiting(const struct ring *r)
{
	struct ring_pending *p = r->requests.first;

	while (p != NULL && transit_is_under_way(&p->transit))
		p = p->next;
	return p;
}

static bool shares_name(const struct ring_pending *p,
			const struct ring_pending *q)
{
	for (size_t i = 0; i < p->n_ops; i++)
		for (size_t k = 0; k < q->n_ops; k++)
			if (strcmp(p->ops[i].name, q->ops[k].name) == 0)
				return true;
	return false;
}

/* Return whether p may take effect before q. A request that was abandoned is never
 * overtaken: its caller waits for a barrier, and then checks the outcome. */
static bool may_overtake(const struct ring_pending *p,
			 const struct ring_pending *q)
{
	if (q->req == NULL)
		return false;
	if (!request_was_sent(q) && !q->is_urgent &&
	    (q->req->call == NULL || q->req->call == p->req->call))
		return false;
	return q->is_urgent || !shares_name(p, q);
}

static bool may_overtake_all(const struct ring *r, const struct ring_pending *p)
{
	const struct ring_pending *q = r->requests.first;

	while (q != p && may_overtake(p, q))
		q = q->next;
	return q == p;
}

/* Get the size of the requests in flight that count towards the window. One that has timed
 * out before its expiry fills it, or a barrier could overtake it on the other lane. */
static size_t window_used(const struct ring *r)
{
	size_t n = 0;

	for (const struct ring_pending *p = r->requests.first;
	     p != NULL && request_was_sent(p); p = p->next) {
		if (transit_is_late(&p->transit) &&
		    transit_upload_ms(&p->transit, r->config.op_timeout_ms) > 0)
			return SIZE_MAX / 2;
		n += p->is_urgent ? 0 : p->transit.n_bytes;
	}
	return n;
}

/* A request with a fixed expiry cannot wait for its turn, whatever its size. */
static bool is_small(const struct ring_pending *p)
{
	return p->transit.n_bytes <= SEND_WINDOW_SMALL_BYTES ||
	       p->transit.has_fixed_expiry;
}

/* A request that is larger than the window is sent alone. */
static bool fits_window(const struct ring *r, const struct ring_pending *p,
			size_t n_used)
{
	if (!is_small(p) &&
	    r->now_ms < send_window_paused_until(&r->requests.window))
		return false;
	return n_used == 0 ||
	       n_used + p->transit.n_bytes <=
		       send_window_bytes(&r->requests.window, r->now_ms);
}

/* Get the first request that has to wait for the window, or NULL. */
static struct ring_pending *first_held(const struct ring *r)
{
	struct ring_pending *p = request_first_untried(r);

	while (p != NULL && p->is_urgent)
		p = p->next;
	return p != NULL && !fits_window(r, p, window_used(r)) ? p : NULL;
}

bool ring_has_backlog(const struct ring *r)
{
	return first_held(r) != NULL;
}

/* The leader pauses the window only while the log moves on a voter that lags. That says
 * nothing about the requests that were sent. */
static void postpone_paused(struct ring *r, struct ring_pending *p)
{
	const struct transit_view view = delivery_view(r);

	for (; p != NULL; p = p->next)
		transit_on_moved(&p->transit, &view,
				 &r->requests.first->transit, true);
}

static void mark_held(struct ring *r)
{
	uint64_t until_ms = send_window_paused_until(&r->requests.window);
	struct ring_pending *p = first_held(r);

	if (p != NULL && r->now_ms < until_ms) {
		r->requests.send_ms = until_ms;
		postpone_paused(r, p);
	}
	for (; p != NULL; p = p->next)
		transit_on_held(&p->transit);
}

/* Return whether the unsent request p may overtake all others. That check is expensive, so a
 * refusal is remembered until a request has ended. */
static bool may_expedite(const struct ring *r, struct ring_pending *p)
{
	if (r->requests.n_ended < p->keeps_order_until)
		return false;
	if (may_overtake_all(r, p))
		return true;
	p->keeps_order_until = r->requests.n_ended + 1;
	return false;
}

static void expedite_small(struct ring *r)
{
	struct ring_pending *head = first_held(r), *next;
	size_t n_urgent = 0;

	for (struct ring_pending *p = r->requests.first;
	     head != NULL && p != NULL && n_urgent < URGENT_BYTES; p = next) {
		next = p->next;
		if (!request_was_sent(p) && !p->is_urgent && is_small(p)) {
			if (may_expedite(r, p)) {
				request_expedite(r, p, head);
				head = p == head ? next : head;
			} else {
				/* A slow server must not delay a small request. */
				send_window_let_pass(&r->requests.window);
			}
		}
		n_urgent += p->is_urgent ? p->transit.n_bytes : 0;
	}
}

/* Consecutive requests that are sent together, as items in b. */
struct batch {
	struct ring_pending *first, *end; /* end: the first one behind it */
	struct buf *b;
	size_t n_ops; /* in b, also those of other nodes */
};

/* Add the waiting requests, as far as they may be sent. False: there are none. */
static bool put_batch(struct ring *r, struct batch *batch)
{
	struct ring_pending *p = first_waiting(r);
	size_t bytes = batch->n_ops == 0 ? 0 : batch->b->len;
	size_t n_used = window_used(r);

	batch->first = batch->end = p;
	for (; p != NULL && !transit_is_under_way(&p->transit) &&
	       may_send(r, p, bytes, batch->n_ops);
	     p = p->next) {
		if (!request_was_sent(p) && !p->is_urgent) {
			if (!fits_window(r, p, n_used))
				break;
			n_used += p->transit.n_bytes;
			if (!is_small(p))
				send_window_on_large(&r->requests.window,
						     r->now_ms,
						     p->transit.n_bytes);
		}
		put_request(r, batch->b, p);
		bytes += p->bytes + ITEM_BYTES;
		batch->n_ops += p->n_ops;
		batch->end = p->next;
	}
	return batch->first != batch->end;
}

static void gather_behind(struct ring *r, const struct batch *batch,
			  unsigned in_flight)
{
	bool is_single = batch->n_ops == 1 && in_flight == 1;

	r->requests.gather_ms = r->now_ms + (is_single ? 0 : GATHER_MS);
}

/* Propose one entry with requests of other nodes and of this one. While both
 * are waiting, other nodes get half of it. False: nothing was proposed. */
static bool propose_batch(struct ring *r)
{
	struct buf b = {0};
	struct batch batch = {.b = &b};
	size_t most = r->requests.first ? ENTRY_BYTES / 2 : ENTRY_BYTES;
	size_t n;

	if ((r->inbox.first == NULL && first_waiting(r) == NULL) ||
	    log_waits_for_move(r))
		return false;
	ring_begin_entry(r, &b);
	n = inbox_peek(r, &b, most, &batch.n_ops);
	bool ours = r->life.is_up && put_batch(r, &batch);

	if ((n == 0 && !ours) || ring_propose(r, &b) != 0) {
		free(b.base);
		return false;
	}
	inbox_drop(r, n);
	delivery_on_sent(r, batch.first, batch.end, false);
	gather_behind(r, &batch, r->log.in_flight);
	return true;
}

static bool send_batch(struct ring *r)
{
	struct buf b = {0};
	struct batch batch = {.b = &b};

	if (put_batch(r, &batch)) {
		delivery_on_sent(r, batch.first, batch.end, true);
		ring_send_items(r, &b);
		gather_behind(r, &batch, r->requests.in_flight);
	}
	free(b.base);
	return batch.first != batch.end;
}

/* Get the time until which all that waits is corked. */
static uint64_t corked_until(const struct ring *r)
{
	uint64_t until_ms = r->inbox.first != NULL ? 0 : UINT64_MAX;

	for (const struct ring_pending *p = first_waiting(r);
	     p != NULL && until_ms > r->now_ms; p = p->next)
		until_ms = least(until_ms, p->corked_ms);
	return until_ms == UINT64_MAX ? 0 : until_ms;
}

void send_on_pause(struct ring *r, const struct gossip_id *from, bool is_paused)
{
	const struct gossip_id *leader = ring_other_leader(r);

	if (leader != NULL && gossip_id_equal(leader, from))
		send_window_set_paused(&r->requests.window, r->now_ms,
				       is_paused);
}

void send_run(struct ring *r)
{
	struct requests *all = &r->requests;
	bool leads = r->log.status.is_leader;
	const unsigned *in_flight = leads ? &r->log.in_flight : &all->in_flight;

	all->send_ms = UINT64_MAX;
	if (!leads && (!r->life.is_up || ring_other_leader(r) == NULL))
		return;
	if (leads)
		send_window_set_paused(&all->window, r->now_ms,
				       r->laggards.is_pausing);
	expedite_small(r);
	const struct ring_pending *first = first_waiting(r);

	if (*in_flight > 0 && r->now_ms < all->gather_ms &&
	    (first == NULL || !first->is_urgent)) {
		if (r->inbox.first != NULL || first != NULL)
			all->send_ms = all->gather_ms;
		return;
	}
	if (r->now_ms < corked_until(r)) {
		all->send_ms = corked_until(r);
		return;
	}
	while (*in_flight < IN_FLIGHT_MAX &&
	       (leads ? propose_batch(r) : send_batch(r)))
		expedite_small(r);
	mark_held(r);
}
