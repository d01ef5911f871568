/* SPDX-License-Identifier: MIT */
/* Connections that always have data, behind one router whose queue has no limit. */
#include <inttypes.h>
#include <string.h>

#include "gossip/base/util.h"
#include "gossip/net/bulk_window.h"
#include "tests/unit/check.h"

#define LINKS_MAX  6
#define HISTORY_MS 4096 /* longer than any delay in these tests */
#define SLOW	   625	/* bytes per millisecond: 5 Mbit/s */
#define FAST	   125000

static struct link {
	struct bulk_window window;
	uint64_t n_sent, n_acked, due_ms;
	uint64_t acks[HISTORY_MS]; /* bytes, by the time of their arrival */
} links[LINKS_MAX];

static unsigned n_links, rtt_ms;
static uint64_t now_ms, busy_us;

struct result {
	uint64_t queue_ms; /* the longest */
	uint64_t bytes_per_ms;
};

static void begin(unsigned n, unsigned rtt)
{
	memset(links, 0, sizeof(links));
	n_links = n;
	rtt_ms = rtt;
	now_ms = 1000000;
	busy_us = 0;
}

static void serve(struct link *l, uint64_t bytes_per_ms)
{
	l->n_acked += l->acks[now_ms % HISTORY_MS];
	l->acks[now_ms % HISTORY_MS] = 0;
	if (now_ms < l->due_ms)
		return;
	bulk_window_measure(&l->window, now_ms, l->n_acked,
			    (struct tcp_path){.rtt_ms = rtt_ms});
	size_t room = bulk_window_room(&l->window, now_ms, l->n_sent, n_links);

	for (size_t n; room > 0; room -= n) {
		n = least(room, bytes_per_ms);
		busy_us =
			most(busy_us, now_ms * 1000) + n * 1000 / bytes_per_ms;
		l->acks[(busy_us / 1000 + rtt_ms + 1) % HISTORY_MS] += n;
		l->n_sent += n;
	}
	l->due_ms = now_ms + bulk_window_wait_ms(&l->window, now_ms);
}

static struct result run(uint64_t ms, uint64_t bytes_per_ms)
{
	struct result result = {0};
	uint64_t n_acked = 0;

	for (uint64_t end_ms = now_ms + ms; now_ms < end_ms; now_ms++) {
		for (struct link *l = links; l < links + n_links; l++) {
			n_acked += l->acks[now_ms % HISTORY_MS];
			serve(l, bytes_per_ms);
		}
		result.queue_ms = most(result.queue_ms,
				       most(busy_us / 1000, now_ms) - now_ms);
	}
	result.bytes_per_ms = n_acked / ms;
	return result;
}

static void test_slow_link(void)
{
	for (unsigned n = 1; n <= LINKS_MAX; n++) {
		begin(n, 10);
		struct result result = run(20000, SLOW);

		check(result.queue_ms <= 220, "%u links: %" PRIu64 " ms", n,
		      result.queue_ms);
		check(result.bytes_per_ms >= SLOW * 95 / 100,
		      "%u links: %" PRIu64 " B/ms", n, result.bytes_per_ms);
	}
	ok("a slow link is used fully, with a short queue, by any number of "
	   "connections");
}

static void test_fast_link(void)
{
	static const unsigned rtts_ms[] = {0, 20, 250, 500};

	for (size_t i = 0; i < sizeof(rtts_ms) / sizeof(*rtts_ms); i++) {
		begin(4, rtts_ms[i]);
		run(20 + 20 * rtt_ms, FAST);
		struct result result = run(5000, FAST);

		check(result.bytes_per_ms >= FAST * 85 / 100,
		      "%u ms: %" PRIu64 " B/ms", rtt_ms, result.bytes_per_ms);
		check(result.queue_ms <= 200 + rtt_ms * 3 / 4,
		      "%u ms: a queue of %" PRIu64 " ms", rtt_ms,
		      result.queue_ms);
	}
	ok("a fast link is full after twenty round trips, at any distance");
}

static void test_idle(void)
{
	begin(2, 0);
	run(1000, FAST);
	const struct bulk_window *w = &links[0].window;

	check(bulk_window_room(w, now_ms, w->n_acked, 2) > 1 << 20,
	      "no growth");
	check_int(bulk_window_room(w, now_ms + 60000, w->n_acked, 2), 64 << 10);
	ok("an unused window shrinks");
}

static size_t room_on(uint32_t path_ms, uint32_t queue_ms)
{
	struct bulk_window w = {0};

	bulk_window_measure(&w, now_ms, 0,
			    (struct tcp_path){path_ms, queue_ms, 1 << 20});
	return bulk_window_room(&w, now_ms + 1000, 0, 2);
}

static void test_congestion_window(void)
{
	check_int(room_on(150, 5), 3 << 19);
	check_int(room_on(150, 80), 64 << 10);
	check_int(room_on(1, 5), 64 << 10);
	ok("TCP's window applies only on a distant path without a queue");
}

int main(void)
{
	test_slow_link();
	test_fast_link();
	test_idle();
	test_congestion_window();
	return 0;
}
