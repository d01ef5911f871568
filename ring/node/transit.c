/* SPDX-License-Identifier: MIT */
/* Decides whether a request without a result is lost, or only slow.
 *
 * A copy of a slow request would queue behind the original, and delay everything else. So
 * the connection is asked what has become of it:
 *
 *   the request                              is sent again
 *   may be lost with a connection            REPEAT_MS after it was sent
 *   is stalled, and there is another route   likewise, on that route
 *   is not yet delivered                     never
 *   is delivered, and was passed over        REPEAT_MS after its delivery
 *   went to a leader that was not ready      likewise
 *   is delivered                             when the log has not moved for a while
 *
 * A request was passed over if this node has applied an entry that the leader made after the
 * request must have reached it. Otherwise the request waits for its turn, and its timeout
 * begins again whenever the log moves. The log moves if MOVE_BYTES of it are applied here, or
 * cross a connection of this node. A lost quorum stops both. */
#include "gossip/base/util.h"
#include "ring/ring_impl.h"

#define CHECK_MS	    100 /* between two checks of the connections */
#define MOVE_BYTES	    (16u << 10)
#define QUIET_MS	    1000 /* a large commit can show no progress for this long */
#define OP_BYTES	    24	/* roughly, besides the name and note */
#define UPLOAD_BYTES_PER_MS 500 /* 4 Mbit/s; see request_upload_ms() */

/* ---- Sizes and deadlines ---- */

size_t request_bytes(const struct ring_pending *p)
{
	return ITEM_BYTES + p->n_ops * OP_BYTES + p->bytes;
}

size_t request_bytes_in_flight(const struct ring *r)
{
	size_t n = 0;

	for (const struct ring_pending *p = r->requests.first;
	     p != NULL && p->tried; p = p->next)
		n += request_bytes(p);
	return n;
}

/* A request is one message, and its expiry is at the beginning of that. So the expiry cannot
 * follow the progress of the upload, and must allow for the slowest supported link. */
uint64_t request_upload_ms(const struct ring *r, const struct ring_pending *p)
{
	uint64_t ms = request_bytes(p) / UPLOAD_BYTES_PER_MS;

	return ms - least(ms, r->config.op_timeout_ms / 2);
}

/* Set the deadline, by the clock of the log, too: a request that no caller
 * waits for any more is not carried out later, however long it was on its
 * way. */
void request_set_deadline(const struct ring *r, struct ring_pending *p)
{
	uint64_t log_ms = ring_log_ms(r);
	uint64_t ms = r->config.op_timeout_ms + request_upload_ms(r, p);

	p->deadline_ms = r->now_ms + ms;
	p->expires_ms = log_ms != 0 ? log_ms + ms : 0;
}

void request_postpone(const struct ring *r, struct ring_pending *p)
{
	uint64_t expires_ms = p->expires_ms;

	request_set_deadline(r, p);
	if (p->req == NULL || p->has_fixed_expiry)
		p->expires_ms = expires_ms;
}

/* ---- Sending ---- */

/* A message is no longer in flight when all of it was answered. An entry is in
 * flight until it is applied: propose.c counts those. */
void request_set_unsent(struct ring *r, struct ring_pending *p)
{
	r->requests.in_flight -= p->last_of_batch;
	p->last_of_batch = p->sent = false;
}

void request_mark_sent(struct ring *r, struct ring_pending *p,
		       const struct ring_pending *end, bool is_message)
{
	size_t n_in_flight = request_bytes_in_flight(r);

	if (n_in_flight == 0)
		r->requests.busy_ms = r->now_ms;
	for (const struct ring_pending *q = p; q != end; q = q->next)
		n_in_flight += q->tried ? 0 : request_bytes(q);
	for (; p != end; p = p->next) {
		if (!p->tried) {
			p->tried_ms = r->requests.busy_ms;
			p->n_in_flight = n_in_flight;
		}
		if (request_has_chance(p))
			p->arrived_log_ms = ring_log_ms(r);
		p->sent = p->tried = true;
		p->sent_ms = p->undelivered_ms = p->moving_ms = r->now_ms;
		p->stream_end = 0;
		p->is_relayed = ring_is_relayed(r);
		p->is_early = !r->log.status.is_leader_ready;
		p->last_of_batch = is_message && p->next == end;
	}
	r->requests.in_flight += is_message;
}

/* There is another leader. What was sent may be lost, so it is sent again. */
void request_unsend(struct ring *r)
{
	for (struct ring_pending *p = r->requests.first; p != NULL;
	     p = p->next) {
		p->sent = p->last_of_batch = false;
		p->n_repeats = 0;
	}
	r->requests.in_flight = 0;
}

void request_repeat(struct ring *r, struct ring_pending *p)
{
	request_set_unsent(r, p);
	p->n_repeats += request_has_chance(p);
}

/* The connection reports only the first hop of a relayed request. */
static bool is_passed_over(const struct ring *r, const struct ring_pending *p)
{
	uint64_t margin_ms = p->is_relayed ? QUIET_MS : REPEAT_MS;

	return p->tried &&
	       machine_now_ms(r->keys) > p->arrived_log_ms + margin_ms;
}

/* ---- Progress ---- */

static bool have_all_chance(const struct ring *r)
{
	const struct ring_pending *p = r->requests.first;

	while (p != NULL && request_has_chance(p))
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
	struct transit *t = &r->transit;
	int64_t n = n_remaining(r, route);

	if (n < t->n_remaining)
		t->n_moved += (uint64_t)(t->n_remaining - n);
	t->n_remaining = n;
}

static void postpone_deadlines(struct ring *r)
{
	r->transit.n_moved = 0;
	r->transit.moved_ms = r->now_ms;
	for (struct ring_pending *p = r->requests.first; p != NULL; p = p->next)
		if (!p->late && !is_passed_over(r, p))
			request_postpone(r, p);
}

void transit_on_applied(struct ring *r, size_t n_bytes)
{
	r->transit.n_moved += n_bytes;
}

/* ---- Repeating ---- */

/* Return whether the connection has yet to deliver p. Its position in the stream is only
 * recorded at the first check, so that a fast request costs nothing. */
static bool is_undelivered(struct ring_pending *p, const struct traffic *route)
{
	if (p->stream_end == 0)
		p->stream_end = route->n_queued;
	return route->n_undelivered > 0 &&
	       route->n_queued < p->stream_end + route->n_undelivered;
}

static bool may_be_lost(const struct ring *r, const struct ring_pending *p,
			const struct traffic *route)
{
	return p->is_relayed != ring_is_relayed(r) ||
	       route->lost_ago_ms <= r->now_ms - p->sent_ms;
}

/* Get when to send p again, unless something happens until then. */
static uint64_t repeat_ms(struct ring *r, struct ring_pending *p,
			  const struct traffic *route, bool is_cheap)
{
	if (may_be_lost(r, p, route))
		return p->sent_ms + REPEAT_MS;
	if (is_undelivered(p, route)) {
		if (route->is_stalled && r->log.status.is_fed)
			return p->moving_ms + REPEAT_MS;
		if (!route->is_stalled)
			p->moving_ms = r->now_ms;
		if (!route->is_stalled && !is_passed_over(r, p))
			p->arrived_log_ms = ring_log_ms(r);
		p->undelivered_ms = r->now_ms;
	}
	if (p->is_early || is_passed_over(r, p))
		return p->undelivered_ms + REPEAT_MS;
	uint64_t quiet_ms =
		QUIET_MS + r->requests.window.base_ms + request_upload_ms(r, p);

	return most(p->undelivered_ms, r->transit.moved_ms) +
	       (is_cheap ? REPEAT_MS : quiet_ms);
}

/* Returns when to check again. */
static uint64_t repeat_lost(struct ring *r, const struct traffic *route)
{
	bool is_cheap = request_bytes_in_flight(r) < MOVE_BYTES;
	bool has_failed = false; /* the present route */
	uint64_t next_ms = UINT64_MAX;

	for (struct ring_pending *p = r->requests.first; p; p = p->next) {
		if (!p->sent)
			continue;
		uint64_t at_ms = repeat_ms(r, p, route, is_cheap);

		if (r->now_ms < at_ms) {
			next_ms = least(next_ms, at_ms);
		} else {
			request_repeat(r, p);
			has_failed |= p->is_relayed == ring_is_relayed(r);
		}
	}
	if (has_failed)
		log_on_silence(r);
	return next_ms;
}

static void check_connections(struct ring *r)
{
	struct transit *t = &r->transit;
	struct traffic route = ring_traffic(r, ring_next_hop(r));

	measure_connections(r, &route);
	if (t->n_moved >= MOVE_BYTES)
		postpone_deadlines(r);
	t->check_ms = r->now_ms + CHECK_MS;
	if (!r->log.status.is_leader)
		t->check_ms = least(t->check_ms, repeat_lost(r, &route));
}

void transit_run(struct ring *r)
{
	struct transit *t = &r->transit;

	if (r->requests.first == NULL)
		*t = (struct transit){0};
	else if (t->check_ms == 0)
		*t = (struct transit){.check_ms = r->now_ms + CHECK_MS};
	else if (r->now_ms >= t->check_ms)
		check_connections(r);
	else if (t->n_moved >= MOVE_BYTES)
		postpone_deadlines(r);
}

uint64_t transit_next_ms(const struct ring *r)
{
	if (r->requests.first == NULL)
		return UINT64_MAX;
	return r->transit.check_ms != 0 ? r->transit.check_ms
					: r->now_ms + CHECK_MS;
}
