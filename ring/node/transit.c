/* SPDX-License-Identifier: MIT */
#include "ring/node/transit.h"

#include <assert.h>
#include <errno.h>

#include "gossip/base/util.h"

#define QUIET_MS	    1000 /* a large commit can show no progress for this long */
#define UPLOAD_BYTES_PER_MS 500 /* 4 Mbit/s; see transit_upload_ms() */
#define CHANCES		    2	/* see transit_has_chance() */
#define EXPIRIES_MAX	    3	/* see transit_on_result() */

bool transit_has_chance(const struct transit_request *t)
{
	return t->n_repeats <= CHANCES;
}

/* The connection reports only the first hop of a relayed request. */
static bool is_passed_over(const struct transit_request *t,
			   const struct transit_view *v)
{
	uint64_t margin_ms = t->is_relayed ? QUIET_MS : TRANSIT_REPEAT_MS;

	assert(transit_was_sent(t));
	return v->applied_ms > t->arrived_log_ms + margin_ms;
}

/* ---- Deadlines ---- */

/* A request is one message, and its expiry is at the beginning of that. So the expiry cannot
 * follow the progress of the upload, and must allow for the slowest supported link. */
uint64_t transit_upload_ms(const struct transit_request *t, uint64_t timeout_ms)
{
	uint64_t ms = t->n_bytes / UPLOAD_BYTES_PER_MS;

	return ms - least(ms, timeout_ms / 2);
}

/* The expiry keeps the log from executing a request after its caller has given up. If the
 * log's time is unknown, an earlier expiry is safer than none. */
static void restart_timeout(struct transit_request *t,
			    const struct transit_view *v, bool moves_expiry)
{
	uint64_t ms = v->timeout_ms + transit_upload_ms(t, v->timeout_ms);

	t->deadline_ms = v->now_ms + ms;
	if (moves_expiry && v->log_ms != 0)
		t->expires_ms = v->log_ms + ms;
}

void transit_begin(struct transit_request *t, const struct transit_view *v,
		   size_t n_bytes)
{
	*t = (struct transit_request){.state = TRANSIT_WAITING,
				      .n_bytes = n_bytes};
	restart_timeout(t, v, true);
}

void transit_set_patience(struct transit_request *t,
			  const struct transit_view *v, uint32_t ms)
{
	assert(!transit_was_sent(t));
	t->patient_until_ms = v->now_ms + ms;
	t->patient_expires_ms = v->log_ms != 0 ? v->log_ms + ms : 0;
}

bool transit_extend(struct transit_request *t, const struct transit_view *v)
{
	if (v->now_ms < t->deadline_ms || v->now_ms >= t->patient_until_ms)
		return false;
	t->deadline_ms = least(v->now_ms + v->timeout_ms, t->patient_until_ms);
	return true;
}

uint64_t transit_expiry_ms(const struct transit_request *t)
{
	return most(t->expires_ms, t->patient_expires_ms);
}

void transit_adopt(struct transit_request *t, const struct transit_view *v)
{
	assert(transit_was_sent(t));
	restart_timeout(t, v, true);
}

void transit_fix_expiry(struct transit_request *t, uint64_t expires_ms)
{
	assert(!transit_was_sent(t));
	t->has_fixed_expiry = true;
	if (expires_ms != 0)
		t->expires_ms = expires_ms;
}

void transit_on_moved(struct transit_request *t, const struct transit_view *v,
		      const struct transit_request *oldest, bool has_caller)
{
	assert(transit_was_sent(oldest) || !transit_was_sent(t));
	bool is_stuck = transit_was_sent(t)
				? transit_is_late(t) || is_passed_over(t, v)
				: transit_is_late(oldest);

	if (!is_stuck)
		restart_timeout(t, v, has_caller && !t->has_fixed_expiry);
}

void transit_on_election(struct transit_request *t, uint64_t flush_ms,
			 bool has_caller)
{
	if (t->has_met_election || transit_is_late(t))
		return;
	t->has_met_election = true;
	t->deadline_ms += flush_ms;
	if (has_caller && !t->has_fixed_expiry && t->expires_ms != 0)
		t->expires_ms += flush_ms;
}

bool transit_time_out(struct transit_request *t, const struct transit_view *v,
		      enum transit_outlook outlook)
{
	uint64_t due_ms = t->deadline_ms;

	if (transit_is_late(t))
		return false;
	/* Without a leader, size is no reason to wait longer. A held request would be in flight
	 * without the window, so it survives a short outage as a sent one does. */
	if (outlook == TRANSIT_LEADERLESS)
		due_ms -= transit_upload_ms(t, v->timeout_ms);
	if (outlook == TRANSIT_LEADERLESS && t->state == TRANSIT_WAITING)
		due_ms = 0;
	if (outlook != TRANSIT_LOG_FAILED &&
	    v->now_ms < most(due_ms, t->patient_until_ms))
		return false;
	if (transit_was_sent(t))
		t->deadline_ms = UINT64_MAX;
	return true;
}

/* ---- Events ---- */

void transit_on_held(struct transit_request *t)
{
	assert(!transit_was_sent(t));
	t->state = TRANSIT_HELD;
}

void transit_on_sent(struct transit_request *t, const struct transit_view *v)
{
	assert(!transit_is_under_way(t));
	if (transit_has_chance(t))
		t->arrived_log_ms = v->log_ms;
	t->state = TRANSIT_SENT;
	t->sent_ms = t->undelivered_ms = t->moving_ms = v->now_ms;
	t->stream_end = 0;
	t->is_relayed = v->is_relayed;
	t->is_early = !v->is_leader_ready;
}

void transit_on_new_leader(struct transit_request *t)
{
	if (transit_was_sent(t))
		t->state = TRANSIT_LOST;
	t->n_repeats = 0;
}

bool transit_on_result(struct transit_request *t, const struct transit_view *v,
		       int rc)
{
	assert(transit_was_sent(t));
	t->state = TRANSIT_LOST;
	t->n_repeats = 0;
	if (rc == -ETIMEDOUT && v->applied_ms <= transit_expiry_ms(t)) {
		/* That copy was sent before t was adopted or postponed. On a link that is too
		 * slow, every copy would be late. */
		t->has_fixed_expiry |= ++t->n_expiries >= EXPIRIES_MAX;
		return false;
	}
	return rc !=
	       -EAGAIN; /* too many answers are kept: the floor will rise */
}

void transit_reuse(struct transit_request *t)
{
	assert(t->state == TRANSIT_LOST && !transit_is_late(t));
	t->state = TRANSIT_WAITING;
}

/* ---- Repeating ---- */

/* The position of t in the stream is only recorded at the first check, so that a fast request
 * costs nothing. */
static void follow_delivery(struct transit_request *t,
			    const struct transit_view *v,
			    const struct traffic *traffic)
{
	if (t->stream_end == 0)
		t->stream_end = traffic->n_queued;
	if (traffic->n_undelivered == 0 ||
	    traffic->n_queued >= t->stream_end + traffic->n_undelivered) {
		t->state = TRANSIT_DELIVERED;
		return;
	}
	t->undelivered_ms = v->now_ms;
	if (traffic->is_stalled)
		return;
	t->moving_ms = v->now_ms;
	if (!is_passed_over(t, v))
		t->arrived_log_ms = v->log_ms;
}

/* Get when to send t again, unless something happens until then. */
static uint64_t repeat_ms(struct transit_request *t,
			  const struct transit_view *v,
			  const struct transit_route *route)
{
	if (t->is_relayed != v->is_relayed ||
	    route->traffic.lost_ago_ms <= v->now_ms - t->sent_ms)
		return t->sent_ms + TRANSIT_REPEAT_MS;
	if (t->state == TRANSIT_SENT)
		follow_delivery(t, v, &route->traffic);
	if (t->state == TRANSIT_SENT && route->traffic.is_stalled &&
	    v->has_detour)
		return t->moving_ms + TRANSIT_REPEAT_MS;
	if (t->is_early || is_passed_over(t, v))
		return t->undelivered_ms + TRANSIT_REPEAT_MS;
	uint64_t since_ms = most(t->undelivered_ms, route->moved_ms);

	/* A needless copy of few bytes costs little. */
	if (route->n_in_flight < TRANSIT_MOVE_BYTES)
		return since_ms + TRANSIT_REPEAT_MS;
	return since_ms + QUIET_MS + route->commit_ms +
	       transit_upload_ms(t, v->timeout_ms);
}

uint64_t transit_check(struct transit_request *t, const struct transit_view *v,
		       const struct transit_route *route)
{
	assert(transit_is_under_way(t));
	uint64_t at_ms = repeat_ms(t, v, route);

	if (v->now_ms < at_ms)
		return at_ms;
	t->state = TRANSIT_LOST;
	t->n_repeats += transit_has_chance(t);
	return UINT64_MAX;
}
