/* SPDX-License-Identifier: MIT */
/* Flap damping: keeps work away from a node in a crash loop (rule 38). Private to
 * ring/.
 *
 * A node gets its share of the keys each time that it comes up. In a crash loop,
 * that would use up the attempts of healthy keys. So the machine counts each node's
 * streak of crashes. A streak ends with a clean stop, or after a minute of uptime.
 *
 * A streak is a loop if another node has stayed up through two of its crashes. That
 * excludes single nodes, and outages of the whole cluster. A node in a loop is
 * flapping from its fifth crash. Keys may not have that many attempts left, so two
 * rules apply earlier, when a node crashes with a key that has failed before:
 *
 * - All nodes in a loop are flapping.
 * - If it is the key's third crash in a row, however far apart, every node that has
 *   crashed since the first is flapping for a minute, provided that another has
 *   stayed up. The key runs there, and a later handover resets its failures.
 *
 * A flapping node is the last choice for vnodes, offers and jobs. Failures count as
 * usual, so a key that causes the crashes is still parked. */
#ifndef RING_MACHINE_FLAPPING_H
#define RING_MACHINE_FLAPPING_H

#include "ring/machine/machine.h"

struct node;

struct streak {
	uint8_t n_crashes; /* 0: its last incarnation did not crash */
	bool is_loop;
	uint64_t began_us; /* up_us of the last incarnation that crashed */
	/* State machine time at which the required minute of uptime starts. */
	uint64_t since_ms;
};

/* Record the end of an incarnation. Call this while n is up and has its keys.
 * reason is RING_LEFT for any clean stop. */
void flapping_on_end(struct machine *k, struct node *n,
		     enum ring_reason reason);

/* Return whether a flapping node has stayed up for long enough at machine time
 * now_ms. Its next share item then calls flapping_recover(). */
bool flapping_has_recovered(const struct machine *k, uint32_t node,
			    uint64_t now_ms);
void flapping_recover(struct node *n);

/* Encode and decode the streak of a node that has one. */
void flapping_put(struct buf *b, const struct node *n);
bool flapping_get(struct bytes_in *r, struct node *n);

#endif
