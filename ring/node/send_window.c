/* SPDX-License-Identifier: MIT */
#include "ring/node/send_window.h"

#include "gossip/base/util.h"

#define DELAY_MS   200
#define DISTANT_MS 100 /* a longer base makes each round of growth expensive */
#define SLACK_BYTES                                                            \
	4096 /* for longer names, and small requests between notes */
/* A connection drops what exceeds its queue of 4 MiB. */
#define MAX_BYTES ((size_t)3968 << 10)
/* A longer pause shrinks the window. With less, a server's round trip and flush alone would
 * shrink it; with more, the calls on a slow node would wait longer. */
#define PAUSE_TARGET_MS 400
/* A twentieth of the slowest supported link. So a single note hardly waits for a pause. */
#define TRICKLE_BYTES_PER_MS 32

size_t send_window_bytes(const struct send_window *w, uint64_t now_ms)
{
	uint64_t n_halvings =
		(now_ms - w->measured_ms) / SEND_WINDOW_HALF_LIFE_MS;

	return most(w->bytes >> least(n_halvings, 31), SEND_WINDOW_MIN_BYTES);
}

/* Get the longest time that a commit should take. */
static uint64_t total_max_ms(const struct send_window_commit *c)
{
	return c->timeout_ms * 3 / 4;
}

/* Get the limit of the delay. If several nodes send, each counts the others' bytes as part of
 * its base, so the sum needs a bound too. */
static uint64_t delay_max_ms(const struct send_window *w,
			     const struct send_window_commit *c)
{
	uint64_t left_ms = total_max_ms(c) - least(total_max_ms(c), w->base_ms);

	return least(most(w->base_ms, DELAY_MS), left_ms);
}

/* Get the most that c allows. A token bucket or a cache lets the first bytes pass too quickly,
 * and a commit that sets the base shows nothing about additional bytes. A fault can have
 * prolonged the base, so faster growth must be safe even if all time went into the bytes. */
static size_t growth_max(const struct send_window *w,
			 const struct send_window_commit *c)
{
	size_t bytes = 2 * c->n_bytes;

	if (c->n_bytes > w->base_bytes && w->base_ms >= DISTANT_MS) {
		size_t safe =
			c->n_bytes * total_max_ms(c) / most(c->took_ms, 1);

		bytes = most(bytes, least(safe, 4 * c->n_bytes));
	}
	return least(bytes + SLACK_BYTES, MAX_BYTES);
}

void send_window_on_commit(struct send_window *w, uint64_t now_ms,
			   const struct send_window_commit *c)
{
	if (c->n_bytes <= SEND_WINDOW_MIN_BYTES) {
		w->base_bytes = c->n_bytes;
		w->base_ms = c->took_ms;
	}
	uint64_t max_ms = delay_max_ms(w, c);
	uint64_t delay_ms = c->took_ms - least(c->took_ms, w->base_ms);
	size_t bytes = growth_max(w, c);
	size_t before = send_window_bytes(w, now_ms);

	if (delay_ms > 0)
		bytes = least(bytes,
			      w->base_bytes + (c->n_bytes - w->base_bytes) *
						      max_ms / delay_ms);
	/* A fast commit of few bytes does not show that more would be slow. */
	if (delay_ms <= max_ms && bytes < before)
		return;
	w->bytes = delay_ms <= max_ms ? bytes : least(bytes, before);
	w->measured_ms = now_ms;
}

void send_window_set_paused(struct send_window *w, uint64_t now_ms,
			    bool is_paused)
{
	if (now_ms >= w->paused_until_ms)
		w->paused_since_ms = now_ms;
	w->paused_until_ms = is_paused ? now_ms + SEND_WINDOW_PAUSE_MS : 0;
	uint64_t paused_ms = now_ms - w->paused_since_ms;

	if (!is_paused && paused_ms > PAUSE_TARGET_MS)
		w->bytes = w->bytes * PAUSE_TARGET_MS / paused_ms;
}

uint64_t send_window_paused_until(const struct send_window *w)
{
	return least(w->paused_until_ms, w->trickle_ms);
}

void send_window_on_large(struct send_window *w, uint64_t now_ms,
			  size_t n_bytes)
{
	w->trickle_ms = now_ms + least(n_bytes / TRICKLE_BYTES_PER_MS,
				       SEND_WINDOW_WAIT_MAX_MS);
}

void send_window_let_pass(struct send_window *w)
{
	w->trickle_ms = 0;
}
