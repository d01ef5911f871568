/* SPDX-License-Identifier: MIT */
/* When a request is sent again, and when it times out: the table and the bound of transit.h. */
#include <errno.h>

#include "ring/node/transit.h"
#include "tests/unit/check.h"

#define NOTE_BYTES 60000
#define TIMEOUT_MS 2000
#define STEP_MS	   100
#define LIMIT_MS   60000
#define NEVER	   UINT64_MAX

static struct transit_view view;
static struct transit_route route;
static struct transit_request first, second;

/* What the log does while time passes. */
enum log {
	LOG_IDLE,
	LOG_BEHIND, /* this node applies entries that are older than its requests */
	LOG_CURRENT,
};

static void begin(size_t n_bytes)
{
	view = (struct transit_view){.now_ms = 1000000,
				     .log_ms = 5000,
				     .applied_ms = 5000,
				     .timeout_ms = TIMEOUT_MS,
				     .is_leader_ready = true};
	route = (struct transit_route){
		.traffic = {.n_queued = n_bytes, .lost_ago_ms = NEVER},
		.n_in_flight = n_bytes};
	transit_begin(&first, &view, n_bytes);
	transit_begin(&second, &view, NOTE_BYTES);
}

static void begin_sent(size_t n_bytes, bool is_delivered)
{
	begin(n_bytes);
	route.traffic.n_undelivered = is_delivered ? 0 : n_bytes;
	transit_on_sent(&first, &view);
	transit_on_held(&second);
}

static void step(enum log log)
{
	view.now_ms += STEP_MS;
	view.log_ms += STEP_MS;
	if (log == LOG_CURRENT)
		view.applied_ms = view.log_ms;
	if (log != LOG_IDLE) {
		route.moved_ms = view.now_ms;
		transit_on_moved(&first, &view, &first, true);
		transit_on_moved(&second, &view, &first, true);
	}
	if (transit_is_under_way(&first))
		transit_check(&first, &view, &route);
}

static uint64_t ms_until_lost(enum log log)
{
	for (uint64_t ms = STEP_MS; ms <= LIMIT_MS; ms += STEP_MS) {
		step(log);
		if (first.state == TRANSIT_LOST)
			return ms;
	}
	return NEVER;
}

/* Meanwhile each lost request is sent again. */
static uint64_t ms_until_failure(struct transit_request *t, enum log log,
				 enum transit_outlook outlook)
{
	for (uint64_t ms = STEP_MS; ms <= LIMIT_MS; ms += STEP_MS) {
		step(log);
		if (first.state == TRANSIT_LOST)
			transit_on_sent(&first, &view);
		if (transit_time_out(t, &view, outlook))
			return ms;
	}
	return NEVER;
}

static void test_undelivered(void)
{
	begin_sent(NOTE_BYTES, false);
	check_int(ms_until_lost(LOG_CURRENT), NEVER);
	check_int(first.state, TRANSIT_SENT);
	route.traffic.is_stalled = true;
	check_int(ms_until_lost(LOG_CURRENT), NEVER);
	ok("an undelivered request is not sent again on the same route");

	begin_sent(NOTE_BYTES, false);
	view.has_detour = route.traffic.is_stalled = true;
	check_int(ms_until_lost(LOG_IDLE), TRANSIT_REPEAT_MS);
	begin_sent(NOTE_BYTES, false);
	view.has_detour = true;
	check_int(ms_until_lost(LOG_IDLE), NEVER);
	ok("only a stalled request takes another route");

	begin_sent(NOTE_BYTES, false);
	route.traffic.lost_ago_ms = 0;
	check_int(ms_until_lost(LOG_IDLE), TRANSIT_REPEAT_MS);
	begin_sent(NOTE_BYTES, false);
	view.is_relayed = true;
	check_int(ms_until_lost(LOG_IDLE), TRANSIT_REPEAT_MS);
	ok("a request is sent again after a lost connection or a change of "
	   "route");
}

static void test_delivered(void)
{
	begin_sent(NOTE_BYTES, false);
	step(LOG_IDLE);
	route.traffic.n_queued += NOTE_BYTES;
	step(LOG_IDLE);
	check_int(first.state, TRANSIT_DELIVERED);
	ok("later bytes on the connection do not keep a request undelivered");

	begin_sent(NOTE_BYTES, true);
	check_int(ms_until_lost(LOG_BEHIND), NEVER);
	check_int(ms_until_lost(LOG_IDLE), 1000);
	begin_sent(100, true);
	check_int(ms_until_lost(LOG_IDLE), TRANSIT_REPEAT_MS);
	ok("a delivered request is sent again when the log stops, a small one "
	   "sooner");

	begin_sent(NOTE_BYTES, true);
	check_int(ms_until_lost(LOG_CURRENT), TRANSIT_REPEAT_MS + STEP_MS);
	begin(NOTE_BYTES);
	view.is_leader_ready = false;
	transit_on_sent(&first, &view);
	check_int(ms_until_lost(LOG_BEHIND), TRANSIT_REPEAT_MS);
	ok("a request is sent again if the leader has passed it over, or was "
	   "not ready");

	begin_sent(NOTE_BYTES, true);
	transit_on_new_leader(&first);
	transit_on_new_leader(&second);
	check_int(first.state, TRANSIT_LOST);
	check_int(second.state, TRANSIT_HELD);
	ok("a new leader gets the sent requests again");
}

static void test_election(void)
{
	begin_sent(100, true);
	const struct transit_request was = first;

	transit_on_election(&first, 2400, true);
	transit_on_election(&first, 2400, true);
	check_int(first.deadline_ms, was.deadline_ms + 2400);
	check_int(first.expires_ms, was.expires_ms + 2400);
	first = was;
	transit_on_election(&first, 2400, false);
	check_int(first.expires_ms, was.expires_ms);
	ok("the flushes of one election postpone a deadline, and the expiry if "
	   "a caller waits");
}

static void test_bound(void)
{
	begin_sent(NOTE_BYTES, true);
	check_int(ms_until_failure(&first, LOG_BEHIND, TRANSIT_HAS_LEADER),
		  NEVER);
	check_int(ms_until_failure(&second, LOG_BEHIND, TRANSIT_HAS_LEADER),
		  NEVER);
	check_int(ms_until_failure(&second, LOG_IDLE, TRANSIT_HAS_LEADER),
		  TIMEOUT_MS);
	ok("requests wait for their turn while the log ahead of them moves");

	for (int is_dropped = 0; is_dropped <= 1; is_dropped++) {
		begin_sent(NOTE_BYTES, is_dropped);
		route.traffic.is_stalled = !is_dropped;
		check(ms_until_failure(&first, LOG_CURRENT,
				       TRANSIT_HAS_LEADER) <= 2 * TIMEOUT_MS,
		      "the sent request waits");
		check(transit_is_late(&first), "it is not late");
		check_int(ms_until_failure(&second, LOG_CURRENT,
					   TRANSIT_HAS_LEADER),
			  TIMEOUT_MS);
		check_int(
			ms_until_failure(&first, LOG_IDLE, TRANSIT_LOG_FAILED),
			NEVER);
	}
	ok("a request without progress ends once, and so do those behind it, "
	   "beside a busy log");
}

static void test_outlook(void)
{
	begin(NOTE_BYTES);
	check_int(ms_until_failure(&first, LOG_IDLE, TRANSIT_LEADERLESS),
		  STEP_MS);
	begin_sent(NOTE_BYTES, true);
	check_int(ms_until_failure(&second, LOG_IDLE, TRANSIT_LEADERLESS),
		  TIMEOUT_MS);
	begin_sent(NOTE_BYTES, true);
	check_int(ms_until_failure(&first, LOG_IDLE, TRANSIT_LOG_FAILED),
		  STEP_MS);
	ok("without a leader a new request fails at once, and a held one at "
	   "its deadline");

	begin_sent(2000000, false);
	check_int(ms_until_failure(&first, LOG_IDLE, TRANSIT_HAS_LEADER), 5000);
	begin_sent(2000000, false);
	check_int(ms_until_failure(&first, LOG_IDLE, TRANSIT_LEADERLESS),
		  TIMEOUT_MS);
	ok("a very large request has more time, but only with a leader");
}

static void test_expiry(void)
{
	begin_sent(NOTE_BYTES, true);
	step(LOG_BEHIND);
	uint64_t expires_ms = first.expires_ms;

	check_int(expires_ms, view.log_ms + TIMEOUT_MS);
	view.log_ms += STEP_MS;
	transit_on_moved(&first, &view, &first, false);
	check_int(first.expires_ms, expires_ms);
	transit_fix_expiry(&second, 0);
	transit_on_moved(&second, &view, &first, true);
	check_int(second.expires_ms, expires_ms);
	ok("the expiry follows the deadline, unless it is fixed or no caller "
	   "waits");

	view.log_ms = 0;
	transit_on_moved(&first, &view, &first, true);
	transit_adopt(&first, &view);
	check_int(first.expires_ms, expires_ms);
	ok("a request keeps its expiry while the log's time is unknown");
}

static void test_results(void)
{
	begin_sent(NOTE_BYTES, true);
	check(!transit_on_result(&first, &view, -EAGAIN), "it has ended");
	for (int i = 0; i < 3; i++) {
		check(!first.has_fixed_expiry, "fixed after %d copies", i);
		transit_on_sent(&first, &view);
		check(!transit_on_result(&first, &view, -ETIMEDOUT),
		      "it has ended");
	}
	check(first.has_fixed_expiry, "every copy could be late");
	view.applied_ms = first.expires_ms + 1;
	check(transit_on_result(&first, &view, -ETIMEDOUT), "it goes on");
	ok("an expired copy is sent again until the request itself has "
	   "expired");
}

int main(void)
{
	test_undelivered();
	test_delivered();
	test_election();
	test_bound();
	test_outlook();
	test_expiry();
	test_results();
	return 0;
}
