/* SPDX-License-Identifier: MIT */
#include "ring/node/send_window.h"

#include "gossip/base/util.h"

#define GROWTH_MAX   4
#define QUEUE_MIN_MS 250

size_t send_window_bytes(const struct send_window *w, uint64_t now_ms)
{
	return now_ms - w->measured_ms < SEND_WINDOW_KEEP_MS
		       ? most(w->bytes, SEND_WINDOW_MIN_BYTES)
		       : SEND_WINDOW_MIN_BYTES;
}

/* A distant cluster allows longer queues, or its window would grow too slowly. The last
 * bound matters if several nodes send, since each then counts the others' queues as part of
 * its base. */
static uint64_t target_ms(const struct send_window *w, uint64_t timeout_ms)
{
	uint64_t queue_ms =
		least(most(2 * w->base_ms, QUEUE_MIN_MS), timeout_ms / 4);

	return least(w->base_ms + queue_ms, timeout_ms * 3 / 4);
}

void send_window_on_commit(struct send_window *w, uint64_t now_ms,
			   const struct send_window_commit *c)
{
	uint64_t took_ms = most(c->took_ms, 1);

	if (c->n_bytes <= 2 * SEND_WINDOW_MIN_BYTES)
		w->base_ms = took_ms;
	uint64_t goal_ms = target_ms(w, c->timeout_ms);
	size_t bytes =
		c->n_bytes * least(goal_ms, GROWTH_MAX * took_ms) / took_ms;
	size_t before = send_window_bytes(w, now_ms);

	/* A fast commit of few bytes does not show that more would be slow. */
	if (took_ms <= goal_ms && bytes < before)
		return;
	w->bytes = took_ms <= goal_ms ? bytes : least(bytes, before);
	w->measured_ms = now_ms;
}
