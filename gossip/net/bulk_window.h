/* SPDX-License-Identifier: MIT */
/* How many unacknowledged bytes a bulk connection may have.
 *
 * TCP sends faster until a packet is lost, so it fills the queue of the slowest router. That
 * queue can hold a second of traffic, and heartbeats and lease renewals wait in it too. So a
 * connection may only have as many bytes under way as it has lately delivered within a horizon,
 * which is a little longer than its round trip.
 *
 * On an unused path that lets the window grow with each round trip. On a full one the queue
 * stops growing at the horizon, however many connections share it. No connection depends on
 * another, so a slow or dead peer delays no other.
 *
 * On a distant path, the horizon has passed between two commits, and each round of growth is
 * expensive. So TCP's own window applies there too, while TCP measures no queue.
 *
 * A function of time and measurements: no I/O. */
#ifndef GOSSIP_NET_BULK_WINDOW_H
#define GOSSIP_NET_BULK_WINDOW_H

#include <stddef.h>
#include <stdint.h>

#include "gossip/net/tcp_path.h"

/* Zeros are the window of a new connection. */
struct bulk_window {
	uint64_t n_acked;  /* bytes so far, at the last measurement */
	uint64_t n_recent; /* of these, within the horizon before it */
	uint64_t measured_ms;
	uint64_t moved_ms; /* when n_acked last grew */
	struct tcp_path path;
};

/* Get how many more bytes may be sent after the first n_sent. This node has n_links bulk
 * connections. */
size_t bulk_window_room(const struct bulk_window *w, uint64_t now_ms,
			uint64_t n_sent, unsigned n_links);
void bulk_window_measure(struct bulk_window *w, uint64_t now_ms,
			 uint64_t n_acked, struct tcp_path path);
/* Get how long to wait for the next measurement while there is no room. The kernel does not
 * report acknowledgements by itself. */
unsigned bulk_window_wait_ms(const struct bulk_window *w, uint64_t now_ms);

#endif
