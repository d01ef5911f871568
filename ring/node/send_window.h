/* SPDX-License-Identifier: MIT */
/* How many bytes of requests a node may have in flight.
 *
 * The smallest window holds one note. No window can shorten a commit of that size, so its
 * time is the base. Whatever a commit takes beyond that is caused by its additional bytes,
 * whether they wait for a link or a disk. So each commit shows how many bytes keep that delay
 * within a limit, and no bandwidth has to be assumed.
 *
 * The limit is low, because a router may queue all these bytes, and heartbeats and lease
 * renewals then wait behind them.
 *
 * Commits show only the speed of the majority. While another voter lags, the leader pauses the
 * window: large requests then only trickle. A long pause shows that the window was too large.
 *
 * A function of time and measurements: no I/O. */
#ifndef RING_NODE_SEND_WINDOW_H
#define RING_NODE_SEND_WINDOW_H

#include <stddef.h>
#include <stdint.h>

#define SEND_WINDOW_MIN_BYTES ((size_t)72 << 10)
/* Like an idle TCP connection's (RFC 2861), an unused window shrinks step by step. */
#define SEND_WINDOW_HALF_LIFE_MS 2000
/* A request up to this size is not paused, and may overtake those that wait for the window. */
#define SEND_WINDOW_SMALL_BYTES 4096
/* A pause ends after this time unless it is renewed, because the leader can fail. */
#define SEND_WINDOW_PAUSE_MS 600
/* The longest that a pause can delay the next large request. */
#define SEND_WINDOW_WAIT_MAX_MS 10000

/* Zeros are a window without measurements. */
struct send_window {
	size_t bytes;
	uint64_t measured_ms; /* when `bytes` was set */
	/* The latest commit that fit into the smallest window. */
	size_t base_bytes;
	uint64_t base_ms;
	uint64_t paused_since_ms, paused_until_ms;
	uint64_t trickle_ms; /* from then on, a large request passes a pause */
};

/* n_bytes were committed within took_ms. */
struct send_window_commit {
	size_t n_bytes;
	uint64_t took_ms;
	uint64_t timeout_ms; /* of requests */
};

size_t send_window_bytes(const struct send_window *w, uint64_t now_ms);
void send_window_on_commit(struct send_window *w, uint64_t now_ms,
			   const struct send_window_commit *c);

void send_window_set_paused(struct send_window *w, uint64_t now_ms,
			    bool is_paused);
/* Get until when a pause holds back the next large request. That may be in the past. */
uint64_t send_window_paused_until(const struct send_window *w);
/* A large request was sent. */
void send_window_on_large(struct send_window *w, uint64_t now_ms,
			  size_t n_bytes);
/* Let the next large request pass a pause. */
void send_window_let_pass(struct send_window *w);

#endif
