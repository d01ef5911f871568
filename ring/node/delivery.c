/* SPDX-License-Identifier: MIT */
/* Measures the progress of the log and of this node's connections, and applies the rules of
 * transit.h to the pending requests. */
#include <assert.h>

#include "gossip/base/util.h"
#include "ring/ring_impl.h"

#define CHECK_MS 100 /* between two checks of the connections */

struct transit_view delivery_view(const struct ring *r)
{
	return (struct transit_view){.now_ms = r->now_ms,
				     .log_ms = ring_log_ms(r),
				     .applied_ms = machine_now_ms(r->keys),
				     .timeout_ms = r->config.op_timeout_ms,
				     .is_relayed = ring_is_relayed(r),
				     .has_detour = r->log.status.is_fed,
				     .is_leader_ready =
					     r->log.status.is_leader_ready};
}

/* ---- Sending ---- */

/* Get the size of all requests that were sent, and have no result. */
static size_t bytes_in_flight(const struct ring *r)
{
	size_t n = 0;

	for (const struct ring_pending *p = r->requests.first;
	     p != NULL && request_was_sent(p); p = p->next)
		n += p->transit.n_bytes;
	return n;
}

void delivery_on_sent(struct ring *r, struct ring_pending *p,
		      const struct ring_pending *end, bool is_message)
{
	const struct transit_view view = delivery_view(r);
	size_t n_in_flight = bytes_in_flight(r);

	if (n_in_flight == 0)
		r->requests.busy_ms = r->now_ms;
	for (const struct ring_pending *q = p; q != end; q = q->next)
		n_in_flight += request_was_sent(q) ? 0 : q->transit.n_bytes;
	for (; p != end; p = p->next) {
		if (!request_was_sent(p)) {
			p->tried_ms = r->requests.busy_ms;
			p->n_in_flight = n_in_flight;
		}
		transit_on_sent(&p->transit, &view);
		p->last_of_batch = is_message && p->next == end;
	}
	/* The sent requests are a prefix of the list. */
	assert(bytes_in_flight(r) == n_in_flight);
	r->requests.in_flight += is_message;
}

/* A message is in flight until its last request is answered or lost. An entry is in
 * flight until it is applied: propose.c counts those. */
static void end_flight(struct ring *r, struct ring_pending *p)
{
	assert(r->requests.in_flight >= p->last_of_batch);
	r->requests.in_flight -= p->last_of_batch;
	p->last_of_batch = false;
}

bool delivery_on_result(struct ring *r, struct ring_pending *p, int rc)
{
	const struct transit_view view = delivery_view(r);

	end_flight(r, p);
	return transit_on_result(&p->transit, &view, rc);
}

void delivery_on_new_leader(struct ring *r)
{
	for (struct ring_pending *p = r->requests.first; p != NULL;
	     p = p->next) {
		end_flight(r, p);
		transit_on_new_leader(&p->transit);
		transit_on_election(&p->transit, ring_election_flush_ms(r),
				    p->req != NULL);
	}
	assert(r->requests.in_flight == 0);
}

/* ---- Progress ---- */

static bool have_all_chance(const struct ring *r)
{
	const struct ring_pending *p = r->requests.first;

	while (p != NULL && transit_has_chance(&p->transit))
		p = p->next;
	return p == NULL;
}

/* Get a number of bytes that falls while entries or requests cross this node's connections.
 * Snapshots do not count, because they can take minutes. */
static int64_t n_remaining(const struct ring *r, const struct traffic *route)
{
	const struct group_status *s = &r->log.status;
	int64_t n = 0;

	for (size_t i = 0; s->is_leader && i < r->log.n_servers; i++) {
		const struct group_server *server = &r->log.servers[i];

		if (server->role == RING_ROLE_VOTER && server->awaits_entries)
			n += (int64_t)ring_traffic(r, &server->node)
				     .n_undelivered;
	}
	if (ring_other_leader(r) == NULL)
		return n;
	if (have_all_chance(r))
		n += (int64_t)route->n_undelivered;
	if (!s->is_receiving)
		n -= (int64_t)ring_traffic(r,
					   s->is_fed ? &s->feeder : &s->leader)
			     .n_arriving;
	return n;
}

static void measure_connections(struct ring *r, const struct traffic *route)
{
	struct delivery *d = &r->delivery;
	int64_t n = n_remaining(r, route);

	if (n < d->n_remaining)
		d->n_moved += (uint64_t)(d->n_remaining - n);
	d->n_remaining = n;
}

static void postpone_deadlines(struct ring *r)
{
	const struct transit_view view = delivery_view(r);
	struct ring_pending *oldest = r->requests.first;

	r->delivery.n_moved = 0;
	r->delivery.moved_ms = r->now_ms;
	for (struct ring_pending *p = oldest; p != NULL; p = p->next)
		transit_on_moved(&p->transit, &view, &oldest->transit,
				 p->req != NULL);
}

void delivery_on_applied(struct ring *r, size_t n_bytes)
{
	r->delivery.n_moved += n_bytes;
}

/* ---- Repeating ---- */

/* Returns when to check again. */
static uint64_t repeat_lost(struct ring *r, const struct traffic *traffic)
{
	const struct transit_view view = delivery_view(r);
	const struct transit_route route = {.traffic = *traffic,
					    .moved_ms = r->delivery.moved_ms,
					    .commit_ms =
						    r->requests.window.base_ms,
					    .n_in_flight = bytes_in_flight(r)};
	bool has_route_failed = false;
	uint64_t next_ms = UINT64_MAX;

	for (struct ring_pending *p = r->requests.first; p; p = p->next) {
		if (!transit_is_under_way(&p->transit))
			continue;
		uint64_t at_ms = transit_check(&p->transit, &view, &route);

		next_ms = least(next_ms, at_ms);
		if (p->transit.state == TRANSIT_LOST) {
			end_flight(r, p);
			has_route_failed |=
				p->transit.is_relayed == view.is_relayed;
		}
	}
	if (has_route_failed)
		log_on_silence(r);
	return next_ms;
}

static void check_connections(struct ring *r)
{
	struct delivery *d = &r->delivery;
	struct traffic route = ring_traffic(r, ring_next_hop(r));

	measure_connections(r, &route);
	if (d->n_moved >= TRANSIT_MOVE_BYTES)
		postpone_deadlines(r);
	d->check_ms = r->now_ms + CHECK_MS;
	if (!r->log.status.is_leader)
		d->check_ms = least(d->check_ms, repeat_lost(r, &route));
}

void delivery_run(struct ring *r)
{
	struct delivery *d = &r->delivery;

	if (r->requests.first == NULL)
		*d = (struct delivery){0};
	else if (d->check_ms == 0)
		*d = (struct delivery){.check_ms = r->now_ms + CHECK_MS};
	else if (r->now_ms >= d->check_ms)
		check_connections(r);
	else if (d->n_moved >= TRANSIT_MOVE_BYTES)
		postpone_deadlines(r);
}

uint64_t delivery_next_ms(const struct ring *r)
{
	if (r->requests.first == NULL)
		return UINT64_MAX;
	return r->delivery.check_ms != 0 ? r->delivery.check_ms
					 : r->now_ms + CHECK_MS;
}
