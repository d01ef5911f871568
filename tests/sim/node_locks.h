/* SPDX-License-Identifier: MIT */
/* Workers whose locks outlive their daemons (ring/retake.h): `sim nodes --locks`. */
#ifndef TESTS_SIM_NODE_LOCKS_H
#define TESTS_SIM_NODE_LOCKS_H

#include "tests/sim/node.h"

/* Call this before the ring of n is closed, and locks_on_closed() after that. */
void locks_on_end(struct node *n, enum end how);
void locks_on_closed(const struct node *n);
/* Call this after each run of the ring of n. */
void locks_run(struct node *n);
/* Return whether the callers of n must wait, because it may still retake keys. */
bool locks_block_callers(const struct node *n);

/* key has changed in the machine k, which is the first to apply that entry. */
void locks_on_key(const struct machine *k, const struct ring_key *key);
void locks_check(const struct node *n);
void locks_print(void);
void locks_finish(void);

#endif
