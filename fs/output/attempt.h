/* SPDX-License-Identifier: MIT */
/* Finds the attempts of a key in its history. Pure. */
#ifndef FS_OUTPUT_ATTEMPT_H
#define FS_OUTPUT_ATTEMPT_H

#include "ring/ring.h"

/* Get the number of the attempt of key that began last; 0: there is none. */
uint32_t output_latest(const struct ring_key *key);

/* Get the node on which that attempt of key runs or ran; RING_NONE if the key
 * does not remember it. */
uint32_t output_node_of(const struct ring_key *key, uint32_t attempt);

#endif
