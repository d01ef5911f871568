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
 * A function of time and measurements: no I/O. */
#ifndef RING_NODE_SEND_WINDOW_H
#define RING_NODE_SEND_WINDOW_H

#include <stddef.h>
#include <stdint.h>

#define SEND_WINDOW_MIN_BYTES ((size_t)72 << 10)
/* Like an idle TCP connection's (RFC 2861), an unused window shrinks step by step. */
#define SEND_WINDOW_HALF_LIFE_MS 2000

/* Zeros are a window without measurements. */
struct send_window {
	size_t bytes;
	uint64_t measured_ms; /* when `bytes` was set */
	/* The latest commit that fit into the smallest window. */
	size_t base_bytes;
	uint64_t base_ms;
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

#endif
