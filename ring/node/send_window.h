/* SPDX-License-Identifier: MIT */
/* How many bytes of requests a node may have in flight.
 *
 * If n bytes were committed in t ms, then k * n bytes need at most k * t ms, whether the
 * time went into a link, a disk or a distance. So each commit shows how many bytes can be
 * committed within a target time, and no bandwidth has to be assumed.
 *
 * The target is the time of a commit with the smallest window, which no window can shorten,
 * plus the time that requests may spend in queues. The window grows by a limited factor for
 * each commit, because a token bucket or a cache lets the first bytes pass too quickly.
 *
 * A function of time and measurements: no I/O. */
#ifndef RING_NODE_SEND_WINDOW_H
#define RING_NODE_SEND_WINDOW_H

#include <stddef.h>
#include <stdint.h>

/* A request is sent while less than the window is in flight. So this admits two notes. */
#define SEND_WINDOW_MIN_BYTES ((size_t)72 << 10)
#define SEND_WINDOW_KEEP_MS   2000 /* a measurement is trusted for this long */

/* Zeros are a window without measurements. */
struct send_window {
	size_t bytes;
	uint64_t measured_ms; /* when `bytes` was set */
	uint64_t base_ms;     /* the latest commit with the smallest window */
};

struct send_window_commit {
	size_t n_bytes; /* in flight once the request was sent, including its own */
	uint64_t took_ms;    /* from then until its result */
	uint64_t timeout_ms; /* of requests */
};

size_t send_window_bytes(const struct send_window *w, uint64_t now_ms);
void send_window_on_commit(struct send_window *w, uint64_t now_ms,
			   const struct send_window_commit *c);

#endif
