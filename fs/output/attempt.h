/* SPDX-License-Identifier: MIT */
/* Finds the attempts of a key in its history. Pure. */
#ifndef FS_OUTPUT_ATTEMPT_H
#define FS_OUTPUT_ATTEMPT_H

#include "ring/ring.h"

/* Return the number of the latest attempt of key, or 0 if none has begun. */
uint32_t output_latest(const struct ring_key *key);

/* Return the node on which an attempt of key runs or ran, or RING_NONE if the attempt
 * is not in the key's history. */
uint32_t output_node_of(const struct ring_key *key, uint32_t attempt);

#endif
