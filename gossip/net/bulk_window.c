/* SPDX-License-Identifier: MIT */
#include "gossip/net/bulk_window.h"

#include "gossip/base/util.h"

/* The average delay that bulk traffic may add. With less, delayed acknowledgements would leave
 * the link idle, and a distant connection would grow slowly. */
#define QUEUE_MS 100
/* What all connections of a node may send without a measurement: a note for two followers, or
 * 210 ms of the slowest supported link. */
#define NODE_BYTES (128u << 10)
/* With fewer segments under way, TCP would often notice a loss only by its timeout. */
#define LINK_BYTES  (16u << 10)
#define WAIT_MAX_MS 20
#define DISTANT_MS                                                             \
	10 /* from this round trip on, growing again would delay commits */

/* Get the part of n_bytes that still counts after the time since the last measurement. */
static uint64_t decayed(const struct bulk_window *w, uint64_t now_ms,
			uint64_t n_bytes)
{
	uint64_t horizon_ms = (uint64_t)w->path.rtt_ms + QUEUE_MS;

	return n_bytes * horizon_ms / (horizon_ms + now_ms - w->measured_ms);
}

size_t bulk_window_room(const struct bulk_window *w, uint64_t now_ms,
			uint64_t n_sent, unsigned n_links)
{
	uint64_t n_least = most(NODE_BYTES / most(n_links, 1), LINK_BYTES);

	/* TCP enlarges its window only while more data waits. */
	if (w->path.rtt_ms >= DISTANT_MS && w->path.queue_ms < QUEUE_MS / 2)
		n_least = most(n_least, w->path.cwnd_bytes * 3 / 2);
	uint64_t end =
		w->n_acked + most(decayed(w, now_ms, w->n_recent), n_least);

	return end - least(end, n_sent);
}

void bulk_window_measure(struct bulk_window *w, uint64_t now_ms,
			 uint64_t n_acked, struct tcp_path path)
{
	uint64_t n_new = n_acked - least(n_acked, w->n_acked);

	w->path = path;
	w->n_recent = decayed(w, now_ms, w->n_recent + n_new);
	w->n_acked += n_new;
	w->measured_ms = now_ms;
	if (n_new > 0)
		w->moved_ms = now_ms;
}

unsigned bulk_window_wait_ms(const struct bulk_window *w, uint64_t now_ms)
{
	return (unsigned)least(1 + (now_ms - w->moved_ms) / 2, WAIT_MAX_MS);
}
